// Package clitest has what the tests of the commands share: an empty home, a run of one command line, a CA and
// a terminal.
package clitest
