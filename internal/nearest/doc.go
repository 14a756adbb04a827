// Package nearest finds what somebody may have meant by a name that is not known.
package nearest
