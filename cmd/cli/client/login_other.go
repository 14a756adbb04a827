//go:build !unix

package client

import "os"

// loginTerminal returns nil, since this system has no /dev/tty.
func loginTerminal() *os.File { return nil }
