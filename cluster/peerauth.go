package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/cluster/internal/rpcnet"
	"github.com/slim-cp/slim-cp/cluster/peer"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// cloneProbe bounds the look whether a replica still lives at its last address.
const cloneProbe = time.Second

type seenPeer struct {
	bootID, advertise string
	boots             uint64 // 0: its binary does not count starts
}

// admit judges who connects to the cluster port. Two clusters' logs look alike to
// Raft, which would merge them, so nobody passes on trust (hashicorp/raft#122,
// openziti/ziti#4104).
func (r *Replica) admit(ctx context.Context, hello *slimcppb.Hello) error {
	if err := r.checkCluster(hello); err != nil || hello.GetClusterId() == "" {
		return err
	}
	return r.checkStart(ctx, hello)
}

// admitUnproven judges a caller without a proof of membership. It may ask to join. If it
// was removed, or runs on an older image, it is told so and stops.
func (r *Replica) admitUnproven(hello *slimcppb.Hello, unproven error) error {
	if err := r.checkCluster(hello); err != nil || hello.GetClusterId() == "" {
		return err
	}
	id := hello.GetReplicaId()
	if hello.GetKind() == slimcppb.ConnectionKind_CONNECTION_KIND_RPC && r.gate.Started() && !r.isMember(hello) {
		return nil // a replica that has asked to join before knows the cluster's id
	}
	if known, active := hello.GetSchema(), r.store.View().ActiveSchema(); known != 0 && known < active {
		return fmt.Errorf("%w: %s knows schema %d, the cluster uses %d: upgrade it", peer.ErrUnproven, id, known, active)
	}
	return cmp.Or(r.checkBoots(id, hello.GetBoots(), hello.GetBootId()), unproven)
}

// checkCluster refuses a caller that belongs to another cluster, or no longer to this one.
func (r *Replica) checkCluster(hello *slimcppb.Hello) error {
	own, theirs := r.dir.OwnCluster(), hello.GetClusterId()
	nonMember := theirs == "" && hello.GetKind() == slimcppb.ConnectionKind_CONNECTION_KIND_RPC
	switch {
	case hello.GetReplicaId() == r.ReplicaID() && hello.GetBootId() != r.bootID:
		return fmt.Errorf("%w: %s", peer.ErrDuplicate, copiedDirectory(hello.GetReplicaId(), hello.GetAdvertise(), r.options.Peers.Advertise))
	case nonMember:
		return nil // may ask to join: see guard
	case own == "":
		return fmt.Errorf("%w: %s waits for init or join", peer.ErrNoCluster, r.ReplicaID())
	case theirs != own:
		return fmt.Errorf("%w: %s belongs to %s, %s to %s", peer.ErrWrongCluster,
			r.ReplicaID(), own, hello.GetReplicaId(), cmp.Or(theirs, "none"))
	case r.store.View().ReplicaRemoved(hello.GetReplicaId()):
		return fmt.Errorf("%w: set the data directory of %s aside and let it join anew", peer.ErrRemoved, hello.GetReplicaId())
	}
	return nil
}

// checkStart refuses who speaks for a replica and is not its present start: a copy of
// its data directory, or an older image of it that was put back. The latter has
// forgotten votes that it gave and entries that it confirmed. The number of the start
// tells the older one; a higher number alone may be a copy, too, so where the replica
// lived last is looked at.
func (r *Replica) checkStart(ctx context.Context, hello *slimcppb.Hello) error {
	id := hello.GetReplicaId()
	now := seenPeer{bootID: hello.GetBootId(), advertise: hello.GetAdvertise(), boots: hello.GetBoots()}
	if err := r.checkBoots(id, now.boots, now.bootID); err != nil {
		return err
	}
	before, _ := r.seenPeers.Get(id)
	if address := r.formerAddress(id, now, before); address != "" && r.livesAt(ctx, address, id, now.bootID) {
		return fmt.Errorf("%w: %s", peer.ErrDuplicate, copiedDirectory(id, now.advertise, address))
	}
	now.boots = max(now.boots, before.boots) // an older binary does not count, and takes none back
	r.seenPeers.Set(id, now)
	if before.bootID != now.bootID && r.gate.Started() { // it may have been called before it calls
		r.port.CutEarlier(id, now.bootID)
	}
	return nil
}

// formerAddress is where a replica lived before a start that is met for the first time:
// as it said itself, or, if it never called this replica, as Raft's configuration has
// it. It is empty if there is nothing to ask.
func (r *Replica) formerAddress(id string, now, before seenPeer) string {
	if before.bootID == now.bootID || !r.gate.Started() {
		return ""
	}
	if before.bootID != "" {
		return before.advertise
	}
	if present, ok := r.member(id); ok && present.Address != now.advertise {
		return present.Address
	}
	return ""
}

// checkBoots refuses an earlier start of a replica than the last one that is known:
// from its hellos, or from the state, which survives the restart of those who heard
// them.
func (r *Replica) checkBoots(id string, boots uint64, bootID string) error {
	if boots == 0 {
		return nil
	}
	earlier := func(known uint64, knownBoot string) bool {
		return boots < known || boots == known && bootID != knownBoot
	}
	last := uint64(0)
	if before, ok := r.seenPeers.Get(id); ok && earlier(before.boots, before.bootID) {
		last = before.boots
	}
	if record, ok := r.store.View().Replica(id); ok && earlier(record.Boots, record.BootID) {
		last = max(last, record.Boots)
	}
	if last == 0 {
		return nil
	}
	return fmt.Errorf("%w: this is start %d of %s, and start %d is known: its data directory was copied, or put back from an older image; "+
		"set it aside and let the replica join anew", peer.ErrDuplicate, boots, id, last)
}

// refused takes a refusal by another replica that ends this one's life. Only a
// replica of the same cluster can give it. One that knows a leader is a member: who
// says that it was removed was itself made a cluster of its own by a recovery.
func (r *Replica) refused(answer *slimcppb.HelloAnswer, err error) {
	if answer.GetClusterId() == "" || answer.GetClusterId() != r.dir.OwnCluster() {
		return
	}
	known, _ := r.LeaderKnown() // Raft may be starting yet
	switch {
	case errors.Is(err, peer.ErrRemoved) && known:
		// The leader of a replica that was just removed is known for a moment.
		if r.removals.stay(answer.GetReplicaId(), time.Now()) {
			r.logger.Warn("another replica reports that this one was removed, but the leader does not", "replica", answer.GetReplicaId())
		}
	case errors.Is(err, peer.ErrRemoved):
		r.failRemoved(fmt.Errorf("%w: %w", ErrRemoved, err))
	case errors.Is(err, peer.ErrDuplicate):
		r.fail(fmt.Errorf("%w: %w", ErrDuplicate, err))
	}
}

const (
	// removalDoubt is for how long a replica says that this one was removed, which has
	// a leader, until it is worth a line in the log.
	removalDoubt = 15 * time.Second
	// removalMemory ends the doubt of which nothing was heard.
	removalMemory = time.Minute
)

// removals are what other replicas say of this one's removal.
type removals struct {
	mu          sync.Mutex
	from        string
	first, last time.Time
}

// stay notes what a replica says, and reports whether it has said so for a while.
func (d *removals) stay(replicaID string, now time.Time) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.from != replicaID || now.Sub(d.last) > removalMemory {
		d.from, d.first = replicaID, now
	}
	d.last = now
	return now.Sub(d.first) >= removalDoubt
}

// isMember reports whether a caller is a member of this replica's cluster. A replica
// that has just joined does not know the members yet, and takes those for members that
// it asked itself.
func (r *Replica) isMember(hello *slimcppb.Hello) bool {
	if hello.GetClusterId() == "" || hello.GetClusterId() != r.dir.OwnCluster() {
		return false
	}
	members := r.Members()
	if len(members) == 0 {
		asked, _ := r.asked.Get(hello.GetReplicaId())
		return asked
	}
	return slices.ContainsFunc(members, func(m Member) bool { return m.ReplicaID == hello.GetReplicaId() })
}

// ask notes a replica that this one asked to let it join, or the leader that did.
func (r *Replica) ask(id string) {
	if replicaID.MatchString(id) {
		r.asked.Set(id, true)
	}
}

// followKeys keeps the membership keys up to date. On a full disk the replica goes on with
// those that it has reported, and tries again with the next entry.
func (r *Replica) followKeys() {
	if r.keys == nil {
		return
	}
	if err := r.keys.Follow(r.store.View()); err != nil {
		r.repeated.Warn("could not save the membership keys", "error", err)
	}
}

// hello is what this replica says at the start of a connection.
func (r *Replica) hello() *slimcppb.Hello {
	return &slimcppb.Hello{
		ClusterId: r.dir.OwnCluster(),
		ReplicaId: r.ReplicaID(),
		BootId:    r.bootID,
		Advertise: r.options.Peers.Advertise,
		Version:   r.options.Version,
		Schema:    r.store.Schema(),
		Boots:     r.dir.Boots(),

		SendsParts: true,
	}
}

// sendsLong reports whether a member may be of a version that sends nothing in parts.
func (r *Replica) sendsLong(hello *slimcppb.Hello) bool {
	return !hello.GetSendsParts() && r.store.View().ActiveSchema() < rpcnet.PartsSchema
}
