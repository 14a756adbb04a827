// Package userfile changes the files of a user safely: one command at a time, atomically, and readable only
// by their owner.
package userfile
