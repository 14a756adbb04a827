// Package help checks what a program says about its commands: the examples in each help, its
// page in docs/cli, and its man pages.
package help
