package cluster

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
	"github.com/slim-cp/slim-cp/fsm"
)

// replayResult is the result of replaying a replica's snapshot and log.
type replayResult struct {
	store          *fsm.Store
	configuration  raft.Configuration
	lastIndex      uint64 // index of the last entry that can be read
	droppedEntries uint64 // entries after lastIndex
	dropReason     string
}

// replayCommitted returns the state of a data directory, as far as its log is known to be committed.
func replayCommitted(dir *datadir.Dir) (*fsm.View, error) {
	found, err := replayDataDir(dir, dir.LastCommitted().Index)
	if err != nil {
		return nil, err
	}
	return found.store.View(), nil
}

// replayDataDir rebuilds the state from the snapshot and the log up to an index, as raft.RecoverCluster
// does, but writes nothing.
func replayDataDir(dir *datadir.Dir, upTo uint64) (found replayResult, err error) {
	defer func() {
		if reason := recover(); reason != nil { // the libraries panic on damage that no checksum covers
			err = fmt.Errorf("the log cannot be read: %v", reason)
		}
	}()
	found.store = fsm.New()
	machine := &stateMachine{store: found.store, fail: func(error) {}, onLeaderStarted: func() {}}
	if err := found.restoreNewestSnapshot(dir, machine); err != nil {
		return found, err
	}
	first, err := dir.Log.Logs.FirstIndex()
	if err != nil {
		return found, err
	}
	end, err := dir.Log.Logs.LastIndex()
	if err != nil {
		return found, err
	}
	if end > found.lastIndex && first > found.lastIndex+1 {
		return found, fmt.Errorf("the log begins at index %d, and the snapshot ends at index %d", first, found.lastIndex)
	}
	for index := found.lastIndex + 1; index <= min(end, upTo); index++ {
		var entry raft.Log
		if err := dir.Log.Logs.GetLog(index, &entry); err != nil {
			found.droppedEntries, found.dropReason = end-index+1, fmt.Sprintf("entry %d cannot be read: %v", index, err)
			return found, nil
		}
		switch entry.Type {
		case raft.LogCommand:
			machine.Apply(&entry)
		case raft.LogConfiguration:
			found.configuration = raft.DecodeConfiguration(entry.Data)
		}
		if machine.stopErr != nil {
			return found, machine.stopErr
		}
		found.lastIndex = index
	}
	return found, nil
}

// restoreNewestSnapshot restores the newest snapshot that can be read into the state machine.
func (s *replayResult) restoreNewestSnapshot(dir *datadir.Dir, machine *stateMachine) error {
	snapshots, err := dir.Snapshots.List()
	if err != nil {
		return err
	}
	for _, snapshot := range snapshots {
		_, content, err := dir.Snapshots.Open(snapshot.ID)
		if err != nil {
			continue
		}
		err = errors.Join(machine.Restore(content), content.Close())
		if machine.stopErr != nil {
			return machine.stopErr
		}
		if err == nil {
			s.configuration, s.lastIndex = snapshot.Configuration, snapshot.Index
			return nil
		}
	}
	if len(snapshots) > 0 {
		return errors.New("no snapshot can be read")
	}
	return nil
}
