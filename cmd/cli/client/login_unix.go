//go:build unix

package client

import (
	"os"

	"github.com/mattn/go-isatty"
	"golang.org/x/sys/unix"
)

// loginTerminal opens the terminal on which a login program can prompt the user, or returns nil. The
// program gets no other standard input, since that may carry the file of "topology apply".
func loginTerminal() *os.File {
	terminal, err := os.OpenFile("/dev/tty", os.O_RDWR, 0)
	if err != nil && isatty.IsTerminal(os.Stdin.Fd()) {
		terminal, err = os.OpenFile("/dev/stdin", os.O_RDWR|unix.O_NOCTTY, 0)
	}
	if err != nil {
		return nil
	}
	// Return no terminal to a background job: it would be stopped as soon as the program reads, as ssh
	// always does.
	foreground, err := unix.IoctlGetInt(int(terminal.Fd()), unix.TIOCGPGRP)
	if own, _ := unix.Getpgid(0); err == nil && foreground != own {
		_ = terminal.Close()
		return nil
	}
	return terminal
}
