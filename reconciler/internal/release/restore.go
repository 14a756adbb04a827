package release

import (
	"sync/atomic"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// readTimeout bounds how long, after a restore, route deletions wait until the route lists of all
	// nodes have been read, since one node may hang.
	readTimeout = time.Minute
	// ReadInterval is the time between two checks whether the route lists of all nodes have been read
	// since a restore.
	ReadInterval = time.Second
)

// RestoreFreeze keeps routes from being deleted after a restore (protocol X3). The state has the names of
// the backup. Newer ones are only in the lists of the nodes that announce them, and until those have
// been read their routes look superfluous. The zero value delays nothing.
type RestoreFreeze struct {
	begunAt, earliestEnd time.Time
	hasEnded             atomic.Bool
	// UnreadNodes counts the connected nodes whose route list has not been read yet, or whose names
	// from that list are not in the state yet.
	UnreadNodes atomic.Int64
}

// Begin stops the deletion of routes for atLeast, in which the nodes reconnect, and then until the
// route lists of all nodes have been read.
func (h *RestoreFreeze) Begin(atLeast time.Duration) {
	h.begunAt = time.Now()
	h.earliestEnd = h.begunAt.Add(atLeast)
}

// Begun reports whether the leadership follows a restore.
func (h *RestoreFreeze) Begun() bool { return !h.earliestEnd.IsZero() }

// DeletionWait returns the wait until routes may be deleted, or until the caller should check again.
func (h *RestoreFreeze) DeletionWait() Wait {
	switch {
	case !h.Begun() || h.hasEnded.Load():
	case time.Now().Before(h.earliestEnd):
		return waitFor(slimcppb.WaitReason_WAIT_REASON_RESTORE, "", time.Until(h.earliestEnd))
	case h.UnreadNodes.Load() > 0 && time.Since(h.begunAt) < readTimeout:
		return waitFor(slimcppb.WaitReason_WAIT_REASON_RESTORE, "", ReadInterval)
	default:
		h.hasEnded.Store(true)
	}
	return Wait{}
}
