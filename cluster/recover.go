package cluster

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
	"github.com/slim-cp/slim-cp/cluster/internal/raftnet"
	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// RecoverOptions configure Recover.
type RecoverOptions struct {
	DataDir string
	// Advertise is the HOST:PORT of the replica, as in its configuration.
	Advertise string
	// DryRun makes Recover report what it would do, without changing anything.
	DryRun bool
	Logger hclog.Logger
}

// Recovery describes what Recover found and did.
type Recovery struct {
	ReplicaID string
	ClusterID string
	// Members are the members of the old Raft configuration, which the recovery replaces.
	Members []Member
	// LastIndex is the index of the last log entry that is kept. All kept entries count as committed,
	// even those not known to be.
	LastIndex uint64
	// Cut is how many entries after LastIndex are dropped because the first of them cannot be read.
	// CutReason has the error.
	Cut       uint64
	CutReason string
	State     fsm.SnapshotInfo
	// Backup is the path of the copy of the data directory; empty after a dry run.
	Backup string
}

// Recover makes the replica of a data directory the only member of its cluster, after the quorum is
// lost permanently. The replica must not be running. The directory is copied first.
//
// The state gets a new generation, and the ids of the other members are barred: they must set their
// data aside and join again. If they keep running as a cluster, there are two clusters. The first
// unreadable entry and all later ones are dropped. For a replica that was removed earlier, Recover
// returns ErrRemoved, since it would form a second cluster beside the running one. When run by root, it
// leaves all files owned by the owner of the directory.
func Recover(ctx context.Context, options RecoverOptions) (recovery Recovery, err error) {
	options.Logger = cmp.Or(options.Logger, hclog.NewNullLogger())
	stopped, err := datadir.LockStopped(options.DataDir)
	if err != nil {
		return Recovery{}, err
	}
	defer func() { err = errors.Join(err, stopped.Release()) }()
	recovery, err = planRecovery(stopped, options.Logger)
	if err != nil || options.DryRun || ctx.Err() != nil {
		return recovery, cmp.Or(err, ctx.Err())
	}
	recovery.Backup = fmt.Sprintf("%s.before-recovery-%s", filepath.Clean(options.DataDir), time.Now().UTC().Format("20060102T150405Z"))
	if err := stopped.Copy(recovery.Backup); err != nil {
		return recovery, fmt.Errorf("copy the data directory: %w", err)
	}
	if err := executeRecovery(stopped, &recovery, options); err != nil {
		return recovery, fmt.Errorf("%w (a copy is in %s)", err, recovery.Backup)
	}
	return recovery, nil
}

// planRecovery reads the data directory, and writes nothing.
func planRecovery(stopped *datadir.Stopped, logger hclog.Logger) (Recovery, error) {
	identity, err := stopped.Identity()
	if err != nil {
		return Recovery{}, err
	}
	recovery := Recovery{ReplicaID: identity.ReplicaID(), ClusterID: identity.ClusterID()}
	if recovery.ClusterID == "" {
		return recovery, fmt.Errorf("%w: %s is not a member of a cluster", ErrDataDir, recovery.ReplicaID)
	}
	if stopped.WasRemoved() {
		return recovery, errRecoverRemoved(recovery)
	}
	if err := stopped.CheckState(); err != nil {
		return recovery, err
	}
	dir, err := stopped.Open(true, logger)
	if err != nil {
		return recovery, err
	}
	found, err := replayDataDir(dir)
	if err := errors.Join(err, dir.Close()); err != nil {
		return recovery, asStoreFailure(err)
	}
	recovery.LastIndex, recovery.Cut, recovery.CutReason = found.lastIndex, found.droppedEntries, found.dropReason
	recovery.Members = membersOf(found.configuration)
	_, member := raftnet.FindServer(found.configuration.Servers, recovery.ReplicaID)
	if !member || found.store.View().ReplicaRemoved(recovery.ReplicaID) {
		return recovery, errRecoverRemoved(recovery)
	}
	return recovery, nil
}

func errRecoverRemoved(found Recovery) error {
	return fmt.Errorf("%w %s: set the data directory of %s aside and let it join again", ErrRemoved, found.ClusterID, found.ReplicaID)
}

// replayResult is the result of replaying a replica's snapshot and log.
type replayResult struct {
	store          *fsm.Store
	configuration  raft.Configuration
	lastIndex      uint64 // index of the last entry that can be read
	droppedEntries uint64 // entries after lastIndex
	dropReason     string
}

// replayDataDir rebuilds the state from the snapshot and the log, as raft.RecoverCluster will, but writes nothing.
func replayDataDir(dir *datadir.Dir) (found replayResult, err error) {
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
	for index := found.lastIndex + 1; index <= end; index++ {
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

// executeRecovery rewrites the data directory as planRecovery has planned.
func executeRecovery(stopped *datadir.Stopped, recovery *Recovery, options RecoverOptions) (err error) {
	dir, err := stopped.Open(false, options.Logger)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dir.Close()) }()
	if err := stopped.AcceptLogUpTo(recovery.LastIndex); err != nil {
		return asStoreFailure(err)
	}
	if recovery.Cut > 0 {
		if err := dir.Log.Logs.DeleteRange(recovery.LastIndex+1, recovery.LastIndex+recovery.Cut); err != nil {
			return asStoreFailure(err)
		}
	}
	config := raft.DefaultConfig()
	config.LocalID, config.Logger = raft.ServerID(recovery.ReplicaID), options.Logger
	_, transport := raft.NewInmemTransport(raft.ServerAddress(options.Advertise))
	machine := &recoveryStateMachine{
		stateMachine:  stateMachine{store: fsm.New(), fail: func(error) {}, onLeaderStarted: func() {}},
		formerMembers: recovery.Members, survivorID: recovery.ReplicaID,
	}
	err = raft.RecoverCluster(config, machine, dir.Log.Logs, dir.Log.Stable, dir.Snapshots, transport, raft.Configuration{
		Servers: []raft.Server{{Suffrage: raft.Voter, ID: config.LocalID, Address: raft.ServerAddress(options.Advertise)}},
	})
	if err := cmp.Or(machine.stopErr, err); err != nil {
		return asStoreFailure(err)
	}
	// Delete the file of membership keys last. The next start takes the keys from the recovered state,
	// but after a failed recovery the replica needs the old keys to prove its membership.
	if err := stopped.DeleteKeysFile(); err != nil {
		return asStoreFailure(err)
	}
	recovery.State = machine.info
	return nil
}

// asStoreFailure wraps an error in ErrStoreFailed, unless it already is ErrStoreFailed,
// ErrUnknownSchema or ErrDataDir.
func asStoreFailure(err error) error {
	for _, known := range []error{ErrStoreFailed, ErrUnknownSchema, ErrDataDir} {
		if errors.Is(err, known) {
			return err
		}
	}
	return fmt.Errorf("%w: %w", ErrStoreFailed, err)
}

// recoveryStateMachine is the state machine of a recovery. It replays the log, and its snapshot has the
// resulting state under a new generation.
type recoveryStateMachine struct {
	stateMachine
	formerMembers []Member
	survivorID    string
	info          fsm.SnapshotInfo
}

// Snapshot implements raft.FSM.
func (m *recoveryStateMachine) Snapshot() (raft.FSMSnapshot, error) {
	if m.stopErr != nil {
		return nil, m.stopErr
	}
	m.barOtherMembers()
	var state, rewritten bytes.Buffer
	if err := m.store.Capture().Write(&state); err != nil {
		return nil, err
	}
	view := m.store.View()
	info, err := fsm.RewriteSnapshot(&rewritten, &state, view, fsm.RestoreOptions{Now: time.Now(), Own: true})
	if err != nil {
		return nil, err
	}
	m.info = info
	return stateSnapshot(func(sink io.Writer) error {
		_, err := sink.Write(rewritten.Bytes())
		return err
	}), nil
}

// barOtherMembers removes the other members from the state, and records the recovery in the audit
// history. It applies these commands as the last entry of the old generation, with the index and term
// of the last replayed entry.
func (m *recoveryStateMachine) barOtherMembers() {
	view := m.store.View()
	entry := &slimcppb.Entry{}
	var removed []string
	for _, member := range m.formerMembers {
		if member.ReplicaID == m.survivorID {
			continue
		}
		removed = append(removed, member.ReplicaID)
		entry.Commands = append(entry.Commands, &slimcppb.Command{
			Schema: 1, Generation: view.Generation(), Term: view.Term(), TimeUnixNanos: view.Clock().UnixNano(),
			Payload: &slimcppb.Command_RemoveReplica{RemoveReplica: &slimcppb.RemoveReplica{ReplicaId: member.ReplicaID, MembershipKey: newMembershipKey()}},
		})
	}
	if view.ActiveSchema() >= fsm.HistorySchema {
		entry.Commands = append(entry.Commands, &slimcppb.Command{
			Schema: fsm.HistorySchema, Generation: view.Generation(), Term: view.Term(), TimeUnixNanos: time.Now().UnixNano(),
			Caller: &slimcppb.Caller{
				Identity: m.survivorID, Proof: "replica", Action: "recover cluster",
				Subject: "replica=" + m.survivorID + " removed=" + strings.Join(removed, ","),
			},
			Payload: &slimcppb.Command_Note{Note: &slimcppb.Note{}},
		})
	}
	if len(entry.GetCommands()) > 0 {
		m.store.Apply(view.Index(), view.Term(), entry)
	}
}
