// Package errs holds the errors that package cluster shares with its parts. Package cluster exports
// them under the same names, and documents what each means to a caller.
package errs
