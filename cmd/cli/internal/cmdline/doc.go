// Package cmdline checks, parses and completes the words of a command line.
package cmdline
