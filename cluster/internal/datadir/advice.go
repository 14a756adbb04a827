package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"syscall"

	"github.com/slim-cp/slim-cp/cluster/internal/raftlog"
)

// The remedies with which errors about the data directory end. Troubleshooting lists them by these words.
const (
	// SetAsideAdvice is for a data directory that cannot be used any more: move it away, and join again.
	SetAsideAdvice = "set the data directory aside and let the replica join again"
	// restartAdvice is for a read or a write that has failed.
	restartAdvice = "check the disk and its free space, and start the replica again"
	// permissionAdvice is for a file that the replica may not use.
	permissionAdvice = "give the data directory and its files to the replica's user, and start the replica again"
)

// WithAdvice appends a remedy to an error with which a replica stops, if the disk has caused it and it
// has none yet.
func WithAdvice(err error) error {
	_, isSystemError := errors.AsType[syscall.Errno](err)
	switch {
	case !errors.Is(err, raftlog.ErrFailed) && (!errors.Is(err, raftlog.ErrOpen) || !isSystemError):
		return err
	case strings.Contains(err.Error(), SetAsideAdvice) || strings.Contains(err.Error(), restartAdvice):
		return err
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w; %s", err, permissionAdvice)
	}
	return fmt.Errorf("%w; %s", err, restartAdvice)
}
