// Package bytesize formats a number of bytes for people.
package bytesize
