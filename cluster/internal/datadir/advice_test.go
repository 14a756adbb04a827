package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"
	"testing"

	"github.com/slim-cp/slim-cp/cluster/internal/raftlog"
)

func TestAnErrorOfTheDiskGetsOneRemedy(t *testing.T) {
	failed := func(kind error, errno syscall.Errno) error {
		return fmt.Errorf("%w: %w", kind, &fs.PathError{Op: "sync", Path: "f", Err: errno})
	}
	for _, c := range []struct {
		err  error
		adds string
	}{
		{failed(raftlog.ErrOpen, syscall.EIO), "; " + restartAdvice},
		{failed(raftlog.ErrOpen, syscall.EACCES), "; " + permissionAdvice},
		{fmt.Errorf("%w: a text", raftlog.ErrFailed), "; " + restartAdvice},
		{raftlog.Damaged(failed(raftlog.ErrFailed, syscall.ENOENT)), ""},
		{raftlog.Damaged(failed(raftlog.ErrFailed, syscall.EMFILE)), "; " + restartAdvice},
		{WithAdvice(failed(raftlog.ErrFailed, syscall.EIO)), ""},
		{fmt.Errorf("%w: it is in use", raftlog.ErrOpen), ""},
		{fmt.Errorf("listen: %w", syscall.EADDRINUSE), ""},
	} {
		if got := WithAdvice(c.err); !errors.Is(got, c.err) || got.Error() != c.err.Error()+c.adds {
			t.Errorf("%v becomes %v", c.err, got)
		}
	}
}
