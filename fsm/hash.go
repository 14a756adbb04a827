package fsm

import (
	"crypto/sha256"
	"io"
	"iter"

	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// HashVersion is the version of what Hash computes. It changes with what is left out
// below, and with every release of protobuf that encodes a snapshot's records
// differently: the golden files tell. Only hashes of one version can be compared.
const HashVersion = 4

// Hash returns a hash of the whole state: of every record of a snapshot. Replicas that
// applied the same log have the same one, also if they began with a snapshot of it
// (protocol X4). Texts that Apply words for people are not in it: the message of a link,
// and those of errors. Another release may word them otherwise, and replicas of both
// must agree.
//
// It costs a pass over the state and is to be called beside Apply, which it does
// not hold up.
func (s *Snapshot) Hash() [sha256.Size]byte {
	return s.hash(&slimcppb.SnapshotHeader{
		Format: HashVersion, Schema: s.tables.meta.ActiveSchema, ClusterId: s.tables.meta.ClusterID,
		Generation: s.tables.meta.Generation, Index: s.tables.meta.Index, Term: s.tables.meta.Term,
	}, s.tables.unworded())
}

// ContentHash returns a hash of what the state says of the fleet. What an idle cluster
// writes for itself is not in it: how far the log reaches and who leads, the clock, and
// which requests have been answered, and which entries confirmed. So it changes with what is worth being saved.
func (s *Snapshot) ContentHash() [sha256.Size]byte {
	content := func(yield func(*slimcppb.SnapshotRecord) bool) {
		for record := range s.tables.unworded() {
			if record.GetRequest() != nil {
				continue
			}
			if replica := record.GetReplica(); replica != nil {
				replica.Confirmed = 0
			}
			if state := record.GetState(); state != nil {
				record.Record = &slimcppb.SnapshotRecord_State{State: &slimcppb.StateRecord{
					TreesRevision: state.GetTreesRevision(), FleetRevision: state.GetFleetRevision(),
					ImportedDatabase: state.GetImportedDatabase(),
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

func (s *Snapshot) hash(header *slimcppb.SnapshotHeader, records iter.Seq[*slimcppb.SnapshotRecord]) [sha256.Size]byte {
	out := &frameWriter{w: io.Discard, sum: sha256.New()}
	out.frame(header)
	for record := range records {
		out.frame(record)
	}
	return [sha256.Size]byte(out.sum.Sum(nil))
}

// unworded yields the state as records without the texts that a release may word
// differently. Only what rendering a template came to belongs to the state itself.
func (t *tables) unworded() iter.Seq[*slimcppb.SnapshotRecord] {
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
