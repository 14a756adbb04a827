//go:build unix

package consoleproxy

import (
	"os/exec"
	"syscall"
)

// detach keeps the Ctrl-C that ends the proxy from ending the browser, with all its other tabs.
func detach(browser *exec.Cmd) { browser.SysProcAttr = &syscall.SysProcAttr{Setsid: true} }
