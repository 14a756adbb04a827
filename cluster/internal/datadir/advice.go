package datadir

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/slim-cp/slim-cp/cluster/internal/raftlog"
)

// The remedies with which errors about the data directory end. Troubleshooting lists them by these words.
const (
	// setAsideAdvice is for the data directory of another cluster.
	setAsideAdvice = "set the data directory aside and let the replica join again"
	// restartAdvice is for a read or a write that has failed.
	restartAdvice = "check the disk and its free space, and start the replica again"
	// reopenAdvice is for a data directory that another has replaced.
	reopenAdvice = "nothing was changed there: start the replica again, which opens it"
	// permissionAdvice is for a file that the replica may not use.
	permissionAdvice = "give the data directory and its files to the replica's user, and start the replica again"
)

// advisedError is an error that ends with a remedy.
type advisedError struct {
	error
	advice string
}

func (e advisedError) Error() string { return fmt.Sprintf("%v; %s", e.error, e.advice) }
func (e advisedError) Unwrap() error { return e.error }

// WithAdvice appends a remedy to an error with which a replica stops, if the disk has caused it and it
// has none yet. Damage gets none, since its remedy depends on how the repair ends.
func WithAdvice(err error) error {
	_, isAdvised := errors.AsType[advisedError](err)
	blamesDisk := errors.Is(err, raftlog.ErrFailed) || errors.Is(err, raftlog.ErrOpen) && raftlog.IsOutOfReach(err)
	switch {
	case isAdvised || !blamesDisk || raftlog.DamageIn(err) != nil:
		return err
	case errors.Is(err, fs.ErrPermission):
		return advisedError{err, permissionAdvice}
	}
	return advisedError{err, restartAdvice}
}
