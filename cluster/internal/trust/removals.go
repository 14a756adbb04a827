package trust

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/cluster/internal/errs"
	"github.com/slim-cp/slim-cp/cluster/internal/raftnet"
	"github.com/slim-cp/slim-cp/cluster/peer"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// onDialRefused stops this replica if another replica of the same cluster refuses it as removed or as a
// duplicate. A report of removal is ignored while this replica knows a leader, since it is then still a
// member. Such a report comes from a replica that "cluster recover" has made a separate cluster.
func (t *Trust) onDialRefused(answer *slimcppb.HelloAnswer, err error) {
	if answer.GetClusterId() == "" || answer.GetClusterId() != t.Dir.OwnOrJoiningClusterID() {
		return
	}
	known, _ := t.LeaderKnown() // ask LeaderKnown and not Raft, which may still be starting
	switch {
	case errors.Is(err, peer.ErrRemoved) && known:
		// Warn only if the report persists, since a replica that was just removed still knows its
		// leader for a moment.
		if t.removalReports.recordAndCheckPersistent(answer.GetReplicaId(), time.Now()) {
			t.Logger.Warn("another replica reports that this one was removed, but the leader does not", "replica", answer.GetReplicaId())
		}
	case errors.Is(err, peer.ErrRemoved):
		t.StopReplica(fmt.Errorf("%w: %w", errs.ErrRemoved, err))
	case errors.Is(err, peer.ErrDuplicate) && answer.GetReplicaId() == t.Dir.ReplicaID() && t.isAtConfiguredAddress():
		// Two processes with one id refuse each other, which does not tell the copy. The members stop the
		// one that is not where they know it.
	case errors.Is(err, peer.ErrDuplicate):
		t.StopReplica(fmt.Errorf("%w: %w", errs.ErrDuplicate, err))
	}
}

func (t *Trust) isAtConfiguredAddress() bool {
	own, ok := raftnet.FindServer(t.Gate.Servers(), t.Dir.ReplicaID())
	return ok && raftnet.HostPort(own.Address) == t.Advertise
}

const (
	// removalWarnAfter is how long another replica must keep reporting this replica's removal, although
	// this one has a leader, before a warning is logged.
	removalWarnAfter = 15 * time.Second
	// removalReportExpiry is the longest gap between two reports of this replica's removal for which
	// they still count as one continuous report.
	removalReportExpiry = time.Minute
)

// removalReports tracks for how long another replica has been reporting that this replica was removed.
type removalReports struct {
	mu              sync.Mutex
	reporterID      string
	firstAt, lastAt time.Time
}

// recordAndCheckPersistent records a replica's report of the removal, and returns whether it has been reporting
// it for removalWarnAfter.
func (d *removalReports) recordAndCheckPersistent(replicaID string, now time.Time) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.reporterID != replicaID || now.Sub(d.lastAt) > removalReportExpiry {
		d.reporterID, d.firstAt = replicaID, now
	}
	d.lastAt = now
	return now.Sub(d.firstAt) >= removalWarnAfter
}
