// Package private keeps other users from reading a file that a program has not created itself, such as
// the one to which a shell has redirected its output.
package private
