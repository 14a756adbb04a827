//go:build unix

package operator

import (
	"os"

	"github.com/mattn/go-isatty"
	"golang.org/x/sys/unix"
)

// loginTerminal opens the terminal at which a login program can ask its questions, or returns nil.
// Any other standard input is kept from it, since that may hold the file of "topology apply".
func loginTerminal() *os.File {
	terminal, err := os.OpenFile("/dev/tty", os.O_RDWR, 0)
	if err != nil && isatty.IsTerminal(os.Stdin.Fd()) {
		terminal, err = os.OpenFile("/dev/stdin", os.O_RDWR|unix.O_NOCTTY, 0)
	}
	if err != nil {
		return nil
	}
	// A job in the background would be stopped by a program that reads, as ssh always does.
	foreground, err := unix.IoctlGetInt(int(terminal.Fd()), unix.TIOCGPGRP)
	if own, _ := unix.Getpgid(0); err == nil && foreground != own {
		_ = terminal.Close()
		return nil
	}
	return terminal
}
