//go:build !linux || !(amd64 || arm64)

package syncs

import "os/exec"

// Start returns ErrUnsupported on this system.
func Start(*exec.Cmd, Kind, Hook) error { return ErrUnsupported }

func checkSupport() error { return ErrUnsupported }
