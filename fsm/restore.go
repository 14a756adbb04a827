package fsm

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/slim-cp/slim-cp/internal/unicode15"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// ErrOtherCluster is wrapped by the error for a snapshot of another cluster.
var ErrOtherCluster = errors.New("snapshot is of another cluster")

// ErrCutOff is wrapped by the error for a restore that would stop the messages of a held node.
var ErrCutOff = errors.New("is cut off")

// RestoreOptions say how a snapshot is to be made fit for a restore.
type RestoreOptions struct {
	// Now is the leader's time.
	Now time.Time
	// Force takes a snapshot of another cluster, whose nodes, links, names and
	// fleet configuration become this cluster's. It also overrides ErrCutOff.
	Force bool
	// Own: the file is this cluster's own state, and not from outside.
	Own bool
	// Secrets converts the secrets of the file; nil: they stay as they are.
	Secrets SecretImporter
}

// SnapshotInfo says what a snapshot holds.
type SnapshotInfo struct {
	ClusterID  string
	Generation uint64
	Index      uint64 // of the last command applied
	Term       uint64 // of that command
	Schema     uint32 // that was active, so what reading the file needs
	Clock      time.Time
	Distrusted string        // why the replica that saved it did not use this state; empty if it did
	Records    []RecordCount // every kind, in the order of the file
	Secrets    []RecordCount // those of the fleet configuration too, by how they are stored
	// SecretsTakenBack names, after a restore, the groups whose secrets were newer than the snapshot.
	SecretsTakenBack []string
}

// RecordCount is the number of records of a kind.
type RecordCount struct {
	Kind  string // for people: "nodes", "links"
	Count int
}

// Info returns what the snapshot holds.
func (s *Snapshot) Info() SnapshotInfo {
	t := &s.tables
	info := SnapshotInfo{
		ClusterID: t.meta.ClusterID, Generation: t.meta.Generation, Index: t.meta.Index, Term: t.meta.Term,
		Schema: t.meta.ActiveSchema, Clock: t.meta.Clock, Distrusted: s.distrusted,
	}
	info.Records, info.Secrets = t.recordCounts(), t.countSecrets()
	return info
}

// recordCounts counts what a state holds as lists do: what was deleted or removed and
// is only remembered is a kind of its own.
func (t *tables) recordCounts() []RecordCount {
	deleted, removed := 0, 0
	for link := range t.Links() {
		if !link.Live() {
			deleted++
		}
	}
	for replica := range t.Replicas() {
		if replica.Removed {
			removed++
		}
	}
	var counts []RecordCount
	for kind, count := range t.sizes() {
		switch name := recordKinds[kind]; name {
		case "links":
			counts = append(counts, RecordCount{name, count - deleted}, RecordCount{"deleted links", deleted})
		case "replicas":
			counts = append(counts, RecordCount{name, count - removed}, RecordCount{"removed replicas", removed})
		case "segments": // those of a file have no records
			counts = append(counts, RecordCount{name, t.segmentCount()})
		case "evictions", "eviction counts":
			if count > 0 {
				counts = append(counts, RecordCount{name, count})
			}
		default:
			counts = append(counts, RecordCount{name, count})
		}
	}
	return counts
}

// InspectSnapshot reads and judges a whole snapshot, as a restore does, and says
// what it holds. Its errors wrap ErrSnapshot, and a StateError that lists all that is
// wrong with what it holds. An undamaged file of a newer schema gives ErrSchema, and what its header says.
func InspectSnapshot(r io.Reader) (SnapshotInfo, error) {
	snapshot, err := ReadSnapshot(r)
	if newer := (*newerSnapshotError)(nil); errors.As(err, &newer) {
		return newer.info, err
	}
	if err != nil {
		return SnapshotInfo{}, err
	}
	return snapshot.Info(), nil
}

// RewriteSnapshot reads a snapshot from r and writes to w the one that the
// cluster, whose present state the leader gives, is to be restored from (protocol
// X3). Nothing is written before the file was read to its end and checked.
//
// What the fleet is comes from the file: nodes, links under their ids, names,
// fleet configuration, topology, secrets. It has no sessions; each node counts as
// one whose stream ended now. What the cluster is comes from the present: its id,
// replicas and removed ids, the fingerprints of their files, the active schema, the
// leadership, results of requests. The generation is higher than both, so that what
// was decided before the restore changes nothing, and so are index and term: what the
// file's records refer to has to be below.
//
// The returned info is that of what was written. The errors are ErrSnapshot for a
// file that cannot be read, ErrOtherCluster and ErrCutOff without Force, ErrInactiveSchema for a
// file that needs an upgrade that is not finalized here, ErrNotInitialised for a
// present state without a cluster, ErrSecretUnusable, and those of w.
func RewriteSnapshot(w io.Writer, r io.Reader, present *View, options RestoreOptions) (SnapshotInfo, error) {
	return rewriteSnapshot(w, r, present, options, SchemaVersion)
}

func rewriteSnapshot(w io.Writer, r io.Reader, present *View, options RestoreOptions, known uint32) (SnapshotInfo, error) {
	if present.ClusterID() == "" {
		return SnapshotInfo{}, ErrNotInitialised
	}
	file, err := readSnapshot(r, known, !options.Own)
	if err != nil {
		return SnapshotInfo{}, err
	}
	if file.distrusted != "" && !options.Force {
		return SnapshotInfo{}, fmt.Errorf("%w: its replica did not use this state (%s); --force restores it all the same", ErrSnapshot, unicode15.Quote(shown(file.distrusted)))
	}
	if err := fits(&file.tables, present, options); err != nil {
		return SnapshotInfo{}, err
	}
	file.tables.keepEvictions(&present.tables)
	if err := file.tables.importSecrets(present, options.Secrets); err != nil {
		return SnapshotInfo{}, err
	}
	rewritten := &Snapshot{tables: restored(&file.tables, &present.tables, options.Now)}
	if err := rewritten.Write(w); err != nil {
		return SnapshotInfo{}, fmt.Errorf("write the snapshot: %w", err)
	}
	info := rewritten.Info()
	info.SecretsTakenBack = file.tables.secretsTakenBack(present, options)
	return info, nil
}

func fits(file *tables, present *View, options RestoreOptions) error {
	j := &judge{tables: file}
	j.within(&present.meta)
	if err := j.err(); err != nil {
		return fmt.Errorf("%w: %w", ErrSnapshot, err)
	}
	if file.ClusterID() != present.ClusterID() && !options.Force {
		return fmt.Errorf("%w: it is of %s, this cluster is %s; --force restores it all the same",
			ErrOtherCluster, unicode15.Quote(file.ClusterID()), unicode15.Quote(present.ClusterID()))
	}
	if file.ActiveSchema() > present.ActiveSchema() {
		return fmt.Errorf("%w: snapshot needs schema %d, the cluster uses %d", ErrInactiveSchema, file.ActiveSchema(), present.ActiveSchema())
	}
	for node := range present.Nodes() {
		if node.HasSidecar() && !node.Connected() && !options.Force && !options.Own && !file.hasAllOf(present, node.ID) {
			return fmt.Errorf("node %s %w, and has links or names that the snapshot lacks: their messages would stop until it is connected again; "+
				"wait for that, or --force restores all the same", node.ID, ErrCutOff)
		}
	}
	return nil
}

// hasAllOf reports whether a file has a node's present names, and its links that stand. A node that
// is cut off can neither announce the former again nor dial the latter.
func (t *tables) hasAllOf(present *View, nodeID string) bool {
	for name := range present.NamesOf(nodeID) {
		if !t.namesOfNode.has(nodeNameKey{node: nodeID, name: name}) {
			return false
		}
	}
	for link := range present.LinksOf(nodeID) {
		if _, ok := t.Link(link.ID); !ok && link.Status == LinkApplied {
			return false
		}
	}
	return true
}

// restored merges a snapshot with the present state. Of the result only the
// records count; the indexes are made when it is read.
func restored(file, present *tables, now time.Time) tables {
	t := file.copy()
	t.meta = meta{
		ClusterID:    present.meta.ClusterID,
		Generation:   max(file.meta.Generation, present.meta.Generation) + 1,
		Index:        max(file.meta.Index, present.meta.Index),
		Term:         max(file.meta.Term, present.meta.Term),
		Clock:        later(present.meta.Clock, now.UTC()), // not the file's, which may have been wrong
		LeaderTerm:   present.meta.LeaderTerm,
		ActiveSchema: present.meta.ActiveSchema,

		LeaderReplica: present.meta.LeaderReplica,
		LeaderBoot:    present.meta.LeaderBoot,
		TreesRevision: file.meta.TreesRevision,
		FleetRevision: file.meta.FleetRevision,

		// Otherwise the next start would import again, on top of the restored state.
		ImportedDatabase: cmp.Or(present.meta.ImportedDatabase, file.meta.ImportedDatabase),
	}
	for node := range scan(file.nodes) {
		node = withoutSessions(node, &t.meta)
		node.Aside = Aside{} // Whether a hub is stopping is a matter of the present.
		if newer, ok := present.Node(node.ID); ok {
			node.LastSession.Held = newer.HasSidecar() // A sidecar may have come or gone since the file was saved.
			node.Aside, node.StartedAt = newer.Aside, newer.StartedAt
		}
		t.nodes.set(node)
	}
	fresh := newTables()
	t.ended, t.replicas, t.requestOrder = fresh.ended, fresh.replicas, fresh.requestOrder
	t.membershipKeys, t.lockouts = present.membershipKeys, present.lockouts
	if file.ClusterID() == present.ClusterID() { // The limit of a new cluster has no floor for the file's names.
		t.nameLimit = present.nameLimit
	}
	t.setTimesBack(0, math.MaxInt32)
	t.invitations = present.closeInvitations(invitationVoid, func(*slimcppb.Invitation) bool { return true })
	t.history = present.history // what was done since the file was saved was done
	// The present tables belong to a view: they are read, not copied.
	for replica := range scan(present.replicas) {
		t.replicas.set(replica)
	}
	for result := range scan(present.requestOrder) {
		t.requestOrder.set(result)
	}
	for token := range scan(present.tokens) { // one that was used stays used
		t.tokens.set(token)
	}
	return t
}

// withoutSessions returns a node as one whose stream ended now (protocol X3). A
// node that departed before keeps the time since when it is away.
func withoutSessions(old *Node, now *meta) *Node {
	node := *old
	last := old.LastSession.Name
	if session, ok := old.CommandSession(); ok {
		last = session.Name
	}
	if old.Connected() || old.State != NodeDeparted {
		node.LastSession = LostSession{
			Name: last, Reason: slimcppb.LossReason_LOSS_REASON_ENDED, At: now.Clock, Index: now.Index, Held: old.HasSidecar(),
		}
	}
	node.Sessions = nil
	node.Acked, node.Releasing, node.Wait = 0, 0, RouteWait{}
	node.Failures, node.StaleLinks = nil, nil
	node.Silent, node.SiblingFaults = false, nil
	return &node
}
