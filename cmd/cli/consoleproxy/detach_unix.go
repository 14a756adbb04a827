//go:build unix

package consoleproxy

import (
	"os/exec"
	"syscall"
)

// detach starts the browser in its own session, so that the Ctrl-C that ends the proxy does not close
// the browser and all its tabs.
func detach(browser *exec.Cmd) { browser.SysProcAttr = &syscall.SysProcAttr{Setsid: true} }
