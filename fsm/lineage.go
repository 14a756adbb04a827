package fsm

import (
	"fmt"
	"hash/crc32"
	"slices"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// maxLineage is how many leaderships a state remembers.
const maxLineage = 256

// LeadershipID identifies one term of one process as the leader, or its part after a restore. 0 is none.
type LeadershipID uint32

// Lineage lists the leaderships that have led to a state, the oldest first. It tells a state's past from
// another history of its cluster: a cluster that goes on from an old disk repeats indexes, terms and
// generations, but its leader is a new process. It is empty before lineageSchema, and must not be changed.
type Lineage []*slimcppb.Leadership

// Present returns the leadership under which the state was last changed.
func (l Lineage) Present() LeadershipID {
	if len(l) == 0 {
		return 0
	}
	return LeadershipID(l[len(l)-1].GetId())
}

// Continues reports whether the state has all that a leadership had applied up to an index. The index must
// not be beyond the state's own.
func (l Lineage) Continues(leadership LeadershipID, index uint64) bool {
	at := slices.IndexFunc(l, func(each *slimcppb.Leadership) bool { return LeadershipID(each.GetId()) == leadership })
	return at >= 0 && (at == len(l)-1 || index < l[at+1].GetFirstIndex())
}

// Reaches reports whether the lineage says who led at an index.
func (l Lineage) Reaches(index uint64) bool { return len(l) > 0 && l[0].GetFirstIndex() <= index }

// extendedLineage returns the lineage with a leadership that begins after the last command. It does not
// begin at its own entry, since another history may have commands where this one has Raft's own entries.
func (t *tables) extendedLineage(at time.Time) Lineage {
	if t.meta.ActiveSchema < lineageSchema {
		return nil
	}
	id := crc32.Checksum(fmt.Appendln(nil, t.meta.LeaderTerm, t.meta.LeaderBoot, t.meta.Generation, at.UnixNano()), crcTable)
	kept := t.lineage[max(0, len(t.lineage)-maxLineage+1):]
	return append(slices.Clip(kept), &slimcppb.Leadership{Id: max(1, id), FirstIndex: t.meta.Index + 1})
}

func (v *validator) validateLineage() {
	if n := len(v.lineage); n > maxLineage || n > 0 && v.meta.ActiveSchema < lineageSchema {
		v.addProblem("the lineage has %d leaderships, which a state of schema %d cannot have", n, v.meta.ActiveSchema)
	}
}
