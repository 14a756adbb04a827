package datadir

import (
	"errors"
	"fmt"
	"strings"

	"github.com/cespare/xxhash/v2"
	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/raftlog"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// maxWitnessEntries is how many entries are searched for a command that can be read.
	maxWitnessEntries = 1024
	// firstRestoredGeneration is the generation of the state after a cluster's first restore.
	firstRestoredGeneration = 2
)

// Witness returns what this running replica knows to be committed. generation is that of its state.
func (d *Dir) Witness(generation uint64) *slimcppb.Witness {
	if strings.HasPrefix(d.FenceReason(), fenceDroppedRestore) {
		return &slimcppb.Witness{DroppedGeneration: &generation}
	}
	return witnessIn(d.Log.Logs, d.LastCommitted().Index)
}

func witnessIn(logs raft.LogStore, committed uint64) *slimcppb.Witness {
	witness := &slimcppb.Witness{CommittedIndex: committed}
	for back := range min(committed, maxWitnessEntries) {
		var entry raft.Log
		if logs.GetLog(committed-back, &entry) == nil && entry.Type == raft.LogCommand {
			witness.CommandIndex, witness.CommandHash = entry.Index, xxhash.Sum64(entry.Data)
			break
		}
	}
	return witness
}

// storedWitness returns the witness of a directory that is not in use, as far as its files can be read. log
// is nil if that file cannot.
func (f dirPath) storedWitness(log *raftlog.Store) *slimcppb.Witness {
	if fence, _ := readSmallFile(f.path(fencedFile)); strings.HasPrefix(string(fence), fenceDroppedRestore) {
		return &slimcppb.Witness{DroppedGeneration: new(uint64(0))}
	}
	committed, _ := readCommitted(f.path(committedFile)) // It is 0 after an error.
	if log == nil {
		return &slimcppb.Witness{CommittedIndex: committed}
	}
	return witnessIn(log.Logs, committed)
}

// Lacks returns what a leader with this log and a state of a generation lacks of another replica's
// witness, or "". It cannot tell for a command that a snapshot has replaced here.
func (d *Dir) Lacks(witness *slimcppb.Witness, generation uint64) (string, error) {
	if witness != nil && witness.DroppedGeneration != nil {
		// Any snapshot without a later entry looks like a dropped restore, but only a restore raises the generation.
		if dropped := witness.GetDroppedGeneration(); dropped < max(generation, firstRestoredGeneration) {
			return fmt.Sprintf("the leader's state is of generation %d, so the snapshot of generation %d is no dropped restore", generation, dropped), nil
		}
		return "", nil
	}
	last, err := d.lastIndex()
	if err != nil {
		return "", err
	}
	if last < witness.GetCommittedIndex() {
		return fmt.Sprintf("the leader's log ends at index %d, before index %d", last, witness.GetCommittedIndex()), nil
	}
	var entry raft.Log
	switch err := d.Log.Logs.GetLog(witness.GetCommandIndex(), &entry); {
	case errors.Is(err, raft.ErrLogNotFound):
	case err != nil:
		return "", err
	case xxhash.Sum64(entry.Data) != witness.GetCommandHash():
		return fmt.Sprintf("the leader has another entry at index %d", entry.Index), nil
	}
	return "", nil
}

// KeepAsOnlyCopy fences the replica for good, because a leader lacks its witness. A later leader could not
// tell any more, once a snapshot has replaced that part of its log.
func (d *Dir) KeepAsOnlyCopy(lacks string) error {
	d.Fence(fenceOnlyCopy + ": " + lacks)
	d.isOnlyCopy.Store(true)
	return d.root.keepAsOnlyCopy(lacks)
}

func (o *openedDir) keepAsOnlyCopy(lacks string) error {
	return o.write(fencedFile, []byte(fenceOnlyCopy+": "+lacks+"\n"))
}
