// Package exit has the exit codes that all commands share, and the errors that carry them.
package exit
