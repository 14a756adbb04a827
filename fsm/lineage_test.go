package fsm

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func (h *history) elect(boot string) {
	h.must(&slimcppb.Command{Payload: &slimcppb.Command_LeaderStarted{LeaderStarted: &slimcppb.LeaderStarted{Term: testTerm, ReplicaId: "cp-1", BootId: boot}}})
}

func TestALineageIsBoundedAndSaved(t *testing.T) {
	h := newHistory(t)
	first := h.view().Snapshot().Info()
	for i := range maxLineage {
		if lineage := h.view().lineage; !lineage.Continues(first.Lineage.Present(), first.Index) || !lineage.Reaches(first.Index) {
			t.Fatalf("after %d elections the first state is not in the lineage", i)
		}
		h.elect(fmt.Sprint(i))
	}
	last, err := InspectSnapshot(bytes.NewReader(snapshotBytes(t, h.store)))
	if err != nil || len(last.Lineage) != maxLineage || last.Lineage.Reaches(first.Index) {
		t.Errorf("the snapshot has %d leaderships, %v", len(last.Lineage), err)
	}
}

func TestALineageBeginsWithItsSchema(t *testing.T) {
	h := newHistoryOf(t, lineageSchema-1)
	if lineage := h.view().lineage; len(lineage) > 0 {
		t.Errorf("an older replica would lack %v", lineage)
	}
	h.must(&slimcppb.Command{Payload: &slimcppb.Command_RecordReplica{RecordReplica: &slimcppb.RecordReplica{ReplicaId: "cp-1", Schema: lineageSchema}}})
	h.must(&slimcppb.Command{Payload: &slimcppb.Command_FinalizeUpgrade{FinalizeUpgrade: &slimcppb.FinalizeUpgrade{Schema: lineageSchema}}})
	if h.view().lineage.Present() == 0 {
		t.Error("the lineage waits for an election")
	}
}

// endless counts the bytes that are read of it.
type endless struct{ read int }

func (e *endless) Read(into []byte) (int, error) {
	e.read += len(into)
	return copy(into, bytes.Repeat([]byte{1, 0, 0, 0}, len(into))), nil
}

func TestASkimEndsAtTheFirstBytesThatNoSnapshotHas(t *testing.T) {
	whole := string(snapshotBytes(t, newHistory(t).store))
	for _, start := range []string{"", snapshotMagic, whole[:len(whole)/2], whole} {
		var rest endless
		var kept bytes.Buffer
		SkimSnapshot(io.TeeReader(io.MultiReader(strings.NewReader(start), &rest), &kept))
		if _, err := InspectSnapshot(&kept); err == nil || rest.read > 2*snapshotBufferBytes {
			t.Errorf("after %d good bytes it reads %d more, which give %v", len(start), rest.read, err)
		}
	}
}

// A state of the first leadership at the index where the second begins is of another history.
func TestALeadershipEndsBeforeTheNextBegins(t *testing.T) {
	lineage := Lineage{{Id: 1, FirstIndex: 1}, {Id: 2, FirstIndex: 10}}
	for index, want := range map[uint64]bool{9: true, 10: false, 11: false} {
		if got := lineage.Continues(1, index); got != want {
			t.Errorf("it continues index %d of the first leadership: %v", index, got)
		}
	}
}
