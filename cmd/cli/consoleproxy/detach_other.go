//go:build !unix

package consoleproxy

import "os/exec"

// detach does nothing, since this system has no sessions.
func detach(*exec.Cmd) {}
