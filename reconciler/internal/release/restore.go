package release

import (
	"sync/atomic"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// readLimit bounds how long deletions wait for the lists of all nodes, since one of them may hang.
	readLimit = time.Minute
	// ReadInterval is the time between two checks whether all nodes have been read.
	ReadInterval = time.Second
)

// RestoreHold keeps routes from being deleted after a restore (protocol X3). The state has the names of
// the backup. Newer ones are only in the lists of the nodes that announce them, and until those have been
// read their routes look superfluous. The zero value holds nothing.
type RestoreHold struct {
	from, until time.Time
	over        atomic.Bool
	// Unread counts the nodes whose lists have not been read, or are not in the state yet.
	Unread atomic.Int64
}

// Begin holds deletions for some time, in which the nodes return, and then until all have been read.
func (h *RestoreHold) Begin(atLeast time.Duration) {
	h.from = time.Now()
	h.until = h.from.Add(atLeast)
}

// Begun reports whether the leadership follows a restore.
func (h *RestoreHold) Begun() bool { return !h.until.IsZero() }

// ToDelete returns the wait until routes may be deleted, or until that is to be asked again.
func (h *RestoreHold) ToDelete() Wait {
	switch {
	case !h.Begun() || h.over.Load():
	case time.Now().Before(h.until):
		return waitFor(slimcppb.WaitReason_WAIT_REASON_RESTORE, "", time.Until(h.until))
	case h.Unread.Load() > 0 && time.Since(h.from) < readLimit:
		return waitFor(slimcppb.WaitReason_WAIT_REASON_RESTORE, "", ReadInterval)
	default:
		h.over.Store(true)
	}
	return Wait{}
}
