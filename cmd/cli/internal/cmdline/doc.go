// Package cmdline checks, parses, completes and quotes the words of a command line.
package cmdline
