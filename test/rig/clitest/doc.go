// Package clitest has what the tests of the commands share: an empty home, a run of one command line, and a terminal.
package clitest
