package trust

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/cluster/internal/callers"
	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
	"github.com/slim-cp/slim-cp/cluster/internal/raftnet"
	"github.com/slim-cp/slim-cp/cluster/peer"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// cloneProbe bounds the look whether a replica still lives at its last address.
const cloneProbe = time.Second

// Options are what Trust needs of its replica.
type Options struct {
	BootID, Advertise, Version string
	Join                       []string // HOST:PORT of members or members to be
	Dir                        *datadir.Dir
	Store                      *fsm.Store
	Gate                       *raftnet.Gate
	LeaderKnown                func() (bool, time.Time)
	// Stop stops the replica, with an ErrRemoved or an ErrDuplicate.
	Stop   func(error)
	Logger hclog.Logger
}

// Trust judges the other replicas. All methods may be called by any goroutine.
type Trust struct {
	Options
	// Port is used, and closed, by package rpcnet.
	Port *peer.Port
	Keys *datadir.Keys

	// seen are the replicas that said hello: a data directory that was copied shows as
	// one id with two lives.
	seen  callers.ByID[seenPeer]
	asked callers.ByID[bool]
	// answered has the HOST:PORT at which a replica answered last. An address is a hint,
	// never an identity: it may lead to another replica tomorrow.
	answered callers.ByID[string]
	removals removals
}

// Open reads the membership keys and starts the cluster port. It fills in the options of
// the port that say who judges.
func Open(options Options, port peer.Options) (*Trust, error) {
	keys, err := options.Dir.LoadKeys(options.Gate.InConfiguration)
	if err != nil {
		return nil, err
	}
	t := &Trust{Options: options, Keys: keys}
	port.Hello, port.LastIndex, port.Keys = t.hello, options.Gate.LastIndex, keys
	port.Admit, port.AdmitUnproven, port.Refused, port.Met = t.admit, t.admitUnproven, t.refused, t.met
	t.Port = peer.NewPort(port)
	return t, nil
}

type seenPeer struct {
	bootID, advertise string
	boots             uint64 // 0: its binary does not count starts
}

// admit judges who connects to the cluster port. Two clusters' logs look alike to
// Raft, which would merge them, so nobody passes on trust (hashicorp/raft#122,
// openziti/ziti#4104).
func (t *Trust) admit(ctx context.Context, hello *slimcppb.Hello) error {
	if err := t.checkCluster(hello); err != nil || hello.GetClusterId() == "" {
		return err
	}
	return t.checkStart(ctx, hello)
}

// admitUnproven judges a caller without a proof of membership. It may ask to join. If it
// was removed, or runs on an older image, it is told so and stops.
func (t *Trust) admitUnproven(hello *slimcppb.Hello, unproven error) error {
	if err := t.checkCluster(hello); err != nil || hello.GetClusterId() == "" {
		return err
	}
	id := hello.GetReplicaId()
	if hello.GetKind() == slimcppb.ConnectionKind_CONNECTION_KIND_RPC && t.Gate.Started() && !t.IsMember(hello) {
		return nil // a replica that has asked to join before knows the cluster's id
	}
	if known, active := hello.GetSchema(), t.Store.View().ActiveSchema(); known != 0 && known < active {
		return fmt.Errorf("%w: %s knows schema %d, the cluster uses %d: upgrade it", peer.ErrUnproven, id, known, active)
	}
	return cmp.Or(t.checkBoots(id, hello.GetBoots(), hello.GetBootId()), unproven)
}

// checkCluster refuses a caller that belongs to another cluster, or no longer to this one.
func (t *Trust) checkCluster(hello *slimcppb.Hello) error {
	own, theirs := t.Dir.OwnCluster(), hello.GetClusterId()
	nonMember := theirs == "" && hello.GetKind() == slimcppb.ConnectionKind_CONNECTION_KIND_RPC
	switch {
	case hello.GetReplicaId() == t.Dir.ReplicaID() && hello.GetBootId() != t.BootID:
		return fmt.Errorf("%w: %s", peer.ErrDuplicate, CopiedDirectory(hello.GetReplicaId(), hello.GetAdvertise(), t.Advertise))
	case nonMember:
		return nil // may ask to join: see package rpcnet
	case own == "":
		return fmt.Errorf("%w: %s waits for init or join", peer.ErrNoCluster, t.Dir.ReplicaID())
	case theirs != own:
		return fmt.Errorf("%w: %s belongs to %s, %s to %s", peer.ErrWrongCluster,
			t.Dir.ReplicaID(), own, hello.GetReplicaId(), cmp.Or(theirs, "none"))
	case t.Store.View().ReplicaRemoved(hello.GetReplicaId()):
		return fmt.Errorf("%w: set the data directory of %s aside and let it join anew", peer.ErrRemoved, hello.GetReplicaId())
	}
	return nil
}

// checkStart refuses who speaks for a replica and is not its present start: a copy of
// its data directory, or an older image of it that was put back. The latter has
// forgotten votes that it gave and entries that it confirmed. The number of the start
// tells the older one; a higher number alone may be a copy, too, so where the replica
// lived last is looked at.
func (t *Trust) checkStart(ctx context.Context, hello *slimcppb.Hello) error {
	id := hello.GetReplicaId()
	now := seenPeer{bootID: hello.GetBootId(), advertise: hello.GetAdvertise(), boots: hello.GetBoots()}
	if err := t.checkBoots(id, now.boots, now.bootID); err != nil {
		return err
	}
	before, _ := t.seen.Get(id)
	if address := t.formerAddress(id, now, before); address != "" && t.LivesAt(ctx, address, id, now.bootID) {
		return fmt.Errorf("%w: %s", peer.ErrDuplicate, CopiedDirectory(id, now.advertise, address))
	}
	now.boots = max(now.boots, before.boots) // an older binary does not count, and takes none back
	t.seen.Set(id, now)
	if before.bootID != now.bootID && t.Gate.Started() { // it may have been called before it calls
		t.Port.CutEarlier(id, now.bootID)
	}
	return nil
}

// formerAddress is where a replica lived before a start that is met for the first time:
// as it said itself, or, if it never called this replica, as Raft's configuration has
// it. It is empty if there is nothing to ask.
func (t *Trust) formerAddress(id string, now, before seenPeer) string {
	if before.bootID == now.bootID || !t.Gate.Started() {
		return ""
	}
	if before.bootID != "" {
		return before.advertise
	}
	if present, ok := raftnet.ServerOf(t.Gate.Servers(), id); ok && raftnet.HostPort(present.Address) != now.advertise {
		return raftnet.HostPort(present.Address)
	}
	return ""
}

// checkBoots refuses an earlier start of a replica than the last one that is known:
// from its hellos, or from the state, which survives the restart of those who heard
// them.
func (t *Trust) checkBoots(id string, boots uint64, bootID string) error {
	if boots == 0 {
		return nil
	}
	earlier := func(known uint64, knownBoot string) bool {
		return boots < known || boots == known && bootID != knownBoot
	}
	last := uint64(0)
	if before, ok := t.seen.Get(id); ok && earlier(before.boots, before.bootID) {
		last = before.boots
	}
	if record, ok := t.Store.View().Replica(id); ok && earlier(record.Boots, record.BootID) {
		last = max(last, record.Boots)
	}
	if last == 0 {
		return nil
	}
	return fmt.Errorf("%w: this is start %d of %s, and start %d is known: its data directory was copied, or put back from an older image; "+
		"set it aside and let the replica join anew", peer.ErrDuplicate, boots, id, last)
}

// IsMember reports whether a caller is a member of this replica's cluster. A replica
// that has just joined does not know the members yet, and takes those for members that
// it asked itself.
func (t *Trust) IsMember(hello *slimcppb.Hello) bool {
	if hello.GetClusterId() == "" || hello.GetClusterId() != t.Dir.OwnCluster() {
		return false
	}
	if len(t.Gate.Servers()) == 0 {
		asked, _ := t.asked.Get(hello.GetReplicaId())
		return asked
	}
	return t.Gate.InConfiguration(hello.GetReplicaId())
}

// Asked notes a replica that this one asked to let it join, or the leader that did.
func (t *Trust) Asked(id string) { t.asked.Set(id, true) }

// hello is what this replica says at the start of a connection.
func (t *Trust) hello() *slimcppb.Hello {
	return &slimcppb.Hello{
		ClusterId: t.Dir.OwnCluster(),
		ReplicaId: t.Dir.ReplicaID(),
		BootId:    t.BootID,
		Advertise: t.Advertise,
		Version:   t.Version,
		Schema:    t.Store.Schema(),
		Boots:     t.Dir.Boots(),

		SendsParts: true,
	}
}

// SendsLong reports whether a member may be of a version that sends nothing in parts.
func (t *Trust) SendsLong(hello *slimcppb.Hello) bool {
	return !hello.GetSendsParts() && t.Store.View().ActiveSchema() < fsm.HistorySchema
}

// CopiedDirectory says what an operator can do about two processes with one id.
func CopiedDirectory(id, at, running string) string {
	return fmt.Sprintf("%s, at %s, runs already at %s: its data directory was copied; start the copy with an empty one", id, at, running)
}

// LivesAt reports whether another process with a replica's id runs at an address.
func (t *Trust) LivesAt(ctx context.Context, address, id, bootID string) bool {
	ctx, cancel := context.WithTimeout(ctx, cloneProbe)
	defer cancel()
	answer := t.Port.Ask(ctx, address)
	return answer.GetReplicaId() == id && answer.GetBootId() != bootID
}
