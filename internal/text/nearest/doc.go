// Package nearest suggests the known name that a user probably meant by an unknown name.
package nearest
