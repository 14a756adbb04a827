package fsm

import (
	"crypto/sha256"
	"io"
	"iter"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// HashVersion is the version of the hash that Hash computes. It must change when the hash covers other
// fields, and when a release of protobuf encodes a snapshot's records differently, which the golden
// files detect. Only hashes of the same version can be compared.
const HashVersion = 4

// Hash returns a hash of the whole state, that is, of every record of a snapshot. Replicas that have
// applied the same log have the same hash, even if they started from a snapshot (protocol X4). It omits
// the human-readable texts that Apply writes: a link's status message, and error messages. Another
// release may word them differently, and replicas of both releases must agree.
//
// It scans the whole state. Call it on another goroutine than Apply, which it does not block.
func (s *Snapshot) Hash() [sha256.Size]byte {
	return s.hash(&slimcppb.SnapshotHeader{
		Format: HashVersion, Schema: s.tables.meta.ActiveSchema, ClusterId: s.tables.meta.ClusterID,
		Generation: s.tables.meta.Generation, Index: s.tables.meta.Index, Term: s.tables.meta.Term,
	}, s.tables.recordsForHash())
}

// ContentHash returns a hash of the part of the state that describes the fleet. It omits what an idle
// cluster writes for itself: the log index and term, the leader, the clock, the results of requests,
// and the replicas' confirmed indexes. So it changes only when there is something new to back up.
func (s *Snapshot) ContentHash() [sha256.Size]byte {
	content := func(yield func(*slimcppb.SnapshotRecord) bool) {
		for record := range s.tables.recordsForHash() {
			if record.GetRequest() != nil {
				continue
			}
			if replica := record.GetReplica(); replica != nil {
				replica.Confirmed = 0
			}
			if state := record.GetState(); state != nil {
				record.Record = &slimcppb.SnapshotRecord_State{State: &slimcppb.StateRecord{
					TreesRevision: state.GetTreesRevision(), FleetRevision: state.GetFleetRevision(),
					ImportedDatabase: state.GetImportedDatabase(), ForeignIndex: state.GetForeignIndex(),
				}}
			}
			if !yield(record) {
				return
			}
		}
	}
	return s.hash(&slimcppb.SnapshotHeader{
		Schema: s.tables.meta.ActiveSchema, ClusterId: s.tables.meta.ClusterID, Generation: s.tables.meta.Generation,
	}, content)
}

// SettingsHash is a hash of what operators have set: the fleet configuration, the topology, the secrets
// and the evictions. Nodes and names do not change it.
type SettingsHash [sha256.Size]byte

// SettingsHash reads all settings, so it is not for Apply.
func (t *tables) SettingsHash() SettingsHash {
	out := &frameWriter{w: io.Discard, checksum: sha256.New()}
	out.writeFrame(t.fleet)
	for segment := range scan(t.segments) {
		out.writeFrame(segment.proto())
	}
	for secret := range scan(t.secrets) {
		out.writeFrame(secret.record())
	}
	for eviction := range scan(t.evictions) {
		out.writeFrame(eviction.proto())
	}
	return SettingsHash(out.checksum.Sum(nil))
}

func (s *Snapshot) hash(header *slimcppb.SnapshotHeader, records iter.Seq[*slimcppb.SnapshotRecord]) [sha256.Size]byte {
	out := &frameWriter{w: io.Discard, checksum: sha256.New()}
	out.writeFrame(header)
	for record := range records {
		out.writeFrame(record)
	}
	return [sha256.Size]byte(out.checksum.Sum(nil))
}

// recordsForHash yields the state as snapshot records, without the status and error messages, which
// another release may word differently. Of a template's error it keeps only that rendering failed.
func (t *tables) recordsForHash() iter.Seq[*slimcppb.SnapshotRecord] {
	return func(yield func(*slimcppb.SnapshotRecord) bool) {
		for record := range t.records() {
			switch r := record.GetRecord().(type) {
			case *slimcppb.SnapshotRecord_Link:
				r.Link.StatusMessage = ""
			case *slimcppb.SnapshotRecord_Request:
				r.Request.Error = ""
			case *slimcppb.SnapshotRecord_RenderedSegments:
				rendered := &slimcppb.RenderedSegments{
					Template: t.rendered.GetTemplate(), Groups: t.rendered.GetGroups(), Segments: t.rendered.GetSegments(),
				}
				if t.rendered.GetError() != "" {
					rendered.Error = "failed"
				}
				r.RenderedSegments = rendered
			}
			if !yield(record) {
				return
			}
		}
	}
}
