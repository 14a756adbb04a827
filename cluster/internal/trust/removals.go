package trust

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/cluster/internal/errs"
	"github.com/slim-cp/slim-cp/cluster/peer"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// refused takes a refusal by another replica that ends this one's life. Only a
// replica of the same cluster can give it. One that knows a leader is a member: who
// says that it was removed was itself made a cluster of its own by a recovery.
func (t *Trust) refused(answer *slimcppb.HelloAnswer, err error) {
	if answer.GetClusterId() == "" || answer.GetClusterId() != t.Dir.OwnCluster() {
		return
	}
	known, _ := t.LeaderKnown() // Raft may be starting yet
	switch {
	case errors.Is(err, peer.ErrRemoved) && known:
		// The leader of a replica that was just removed is known for a moment.
		if t.removals.persists(answer.GetReplicaId(), time.Now()) {
			t.Logger.Warn("another replica reports that this one was removed, but the leader does not", "replica", answer.GetReplicaId())
		}
	case errors.Is(err, peer.ErrRemoved):
		t.Stop(fmt.Errorf("%w: %w", errs.ErrRemoved, err))
	case errors.Is(err, peer.ErrDuplicate):
		t.Stop(fmt.Errorf("%w: %w", errs.ErrDuplicate, err))
	}
}

const (
	// removalDoubt is for how long a replica says that this one was removed, which has
	// a leader, until it is worth a line in the log.
	removalDoubt = 15 * time.Second
	// removalMemory is the pause after which a replica that says so again begins anew.
	removalMemory = time.Minute
)

// removals are what other replicas say of this one's removal.
type removals struct {
	mu          sync.Mutex
	from        string
	first, last time.Time
}

// persists notes what a replica says, and reports whether it has said so for a while.
func (d *removals) persists(replicaID string, now time.Time) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.from != replicaID || now.Sub(d.last) > removalMemory {
		d.from, d.first = replicaID, now
	}
	d.last = now
	return now.Sub(d.first) >= removalDoubt
}
