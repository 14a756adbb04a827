package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/callers"
	"github.com/slim-cp/slim-cp/cluster/internal/propose"
	"github.com/slim-cp/slim-cp/cluster/internal/raftnet"
	"github.com/slim-cp/slim-cp/cluster/peer"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Limits that tests fill up.
const (
	MaxProposals       = propose.MaxProposals
	MaxProposalBytes   = propose.MaxProposalBytes
	MaxEntryCommands   = propose.MaxEntryCommands
	MaxEntriesInFlight = propose.MaxEntriesInFlight
	StoreLimit         = diskWriteTimeout
	MaxNonMembers      = callers.MaxNonMembers
)

// NonMembers returns how many connections for calls the callers have that are no members.
func (r *Replica) NonMembers() int {
	conns, _ := r.network.(*clusterPort).NonMemberConns.CountConnsAndCalls("")
	return conns
}

// NonMembersCalls returns how many calls they have under way.
func (r *Replica) NonMembersCalls() int {
	_, calls := r.network.(*clusterPort).NonMemberConns.CountConnsAndCalls("")
	return calls
}

// TellAddress has the leader note this replica's address, once.
func (r *Replica) TellAddress(ctx context.Context) {
	r.memberChanges.(*membership).announceNewAddress(ctx)
}

// WithLogs puts a fault between the library and the log store.
func (o Options) WithLogs(wrap func(raft.LogStore) raft.LogStore) Options {
	o.wrapLogs = wrap
	return o
}

// WithStable puts a fault between the library and the stable store.
func (o Options) WithStable(wrap func(raft.StableStore) raft.StableStore) Options {
	o.wrapStable = wrap
	return o
}

// PeerTransport is what a replica needs of a transport.
type PeerTransport = raftnet.Transport

// WithTransport puts a fault between the library and its transport.
func (o Options) WithTransport(wrap func(PeerTransport) PeerTransport) Options {
	o.wrapTransport = wrap
	return o
}

// WithTrailingLogs keeps fewer entries after a snapshot.
func (o Options) WithTrailingLogs(n uint64) Options {
	o.trailingLogs = n
	return o
}

// WithSchema gives a new cluster an older schema.
func (o Options) WithSchema(schema uint32) Options {
	o.initialSchema = schema
	return o
}

// WithMaxLogBytes bounds the log's bytes below what is accepted, and looks at them more
// often.
func (o Options) WithMaxLogBytes(n uint64) Options {
	o.maxLogBytes, o.logSizePeriod = n, 20*time.Millisecond
	return o
}

// LogBytes returns the bytes of the log's entries.
func (r *Replica) LogBytes() uint64 { return r.dir.Log.Size.Bytes() }

// LastLogIndex returns the index of the last entry of raft's log.
func (r *Replica) LastLogIndex() uint64 { return r.raft.LastIndex() }

// FirstLogIndex returns the index of the first entry that is still in the log.
func (r *Replica) FirstLogIndex() (uint64, error) { return r.dir.Log.Logs.FirstIndex() }

// Notify makes the replica look again who leads.
func (r *Replica) Notify() { r.leaderWatch.requestRecheck() }

// Lead tells the replica that it was elected, or is not any more, as raft does.
func (r *Replica) Lead(elected bool) { r.leader.setElected(elected) }

// WithCheckpoints compares the replicas' states more often.
func (o Options) WithCheckpoints(period time.Duration) Options {
	o.checkpointPeriod = period
	return o
}

// Failpoints switch off what keeps public faults of the library away.
type Failpoints = workarounds

// Without switches a remedy off.
func (o Options) Without(change func(*Failpoints)) Options {
	change(&o.disabledWorkarounds)
	return o
}

func WithoutSingleFlight(r *Failpoints)     { r.oneAppendInFlight = true }
func WithoutReadConfirmation(r *Failpoints) { r.termCheckForReads = true }
func WithoutAnswersWhileBusy(r *Failpoints) { r.answersWhileBusy = true }
func WithoutLongerElections(r *Failpoints)  { r.longerElections = true }

// RestoreMark returns what a restore that begins now notes on the disk.
func (r *Replica) RestoreMark() []byte {
	return fmt.Appendf(nil, `{"term":%d,"last_index":%d}`, r.raft.CurrentTerm(), r.raft.LastIndex())
}

// CutLog deletes the end of the log as the library does it.
func (r *Replica) CutLog(first, last uint64) error {
	return r.dir.ProtectCommitted(r.dir.Log.Logs).DeleteRange(first, last)
}

// HasLogEntry reports whether an entry is in raft's log.
func (r *Replica) HasLogEntry(index uint64) bool {
	var entry raft.Log
	return r.dir.Log.Logs.GetLog(index, &entry) == nil
}

// Raft returns the library's replica.
func (r *Replica) Raft() *raft.Raft { return r.raft.Raft }

// Keys returns the membership keys as they are now, for a caller that requires no proof itself.
func (r *Replica) Keys() peer.Keys {
	keys, err := r.dir.LoadKeys(nil)
	if err != nil {
		panic(err)
	}
	return requiringNone{keys}
}

type requiringNone struct{ peer.Keys }

func (requiringNone) Required(string) uint64 { return 0 }

// RequiredKey returns the oldest membership key that is accepted from a replica.
func (r *Replica) RequiredKey(id string) uint64 {
	return r.network.(*clusterPort).trust.Keys.Required(id)
}

// DialMember says why Raft cannot connect to a replica, nil if it can.
func (r *Replica) DialMember(ctx context.Context, id string) error {
	conn, err := r.dials.Dial(ctx, slimcppb.ConnectionKind_CONNECTION_KIND_RAFT, id)
	if err != nil {
		return err
	}
	return conn.Close()
}

// WithCommitTimeout sets how often an idle leader tells followers what is committed.
func (o Options) WithCommitTimeout(timeout time.Duration) Options {
	o.commitTimeout = timeout
	return o
}

// WithLookup replaces the name server for the join list.
func (o Options) WithLookup(lookup func(context.Context, string) ([]string, error)) Options {
	o.lookupHost = lookup
	return o
}

// Distrust takes the replica's state out of service, as a leader's notice does.
func (r *Replica) Distrust(reason string) { r.dir.MarkCorrupt(reason) }

// SinceSnapshotBytes returns how long ago a part of a snapshot was written or read.
func (r *Replica) SinceSnapshotBytes() time.Duration { return r.dir.Log.Disk.SinceSnapshotBytes() }

// Confirm returns nil if this replica surely still leads a term.
func (r *Replica) Confirm(term uint64) error { return r.reader.peers.confirmLeadership(term) }

// Fence takes the replica out of Raft, as the loss of confirmed entries does.
func (r *Replica) Fence(reason string) { r.dir.Fence(reason) }

// DoubtVoters tells the replica that another one misses some voters.
func (r *Replica) DoubtVoters(ids ...string) { r.dials.Doubt(ids) }

// Notes returns the texts of the replica's findings.
func (r *Replica) Notes() []string { return r.describe().GetNotes() }

// HangIn makes a write to one of Raft's files take a time.
func (r *Replica) HangIn(file string, took time.Duration) {
	_ = r.dir.Calls().Time(file, nil, func() error { <-time.After(took); return nil })
}
