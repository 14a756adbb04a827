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

// RecoverOptions say which data directory to recover a cluster from.
type RecoverOptions struct {
	DataDir string
	// Advertise is the HOST:PORT of the replica, as in its configuration.
	Advertise string
	// DryRun only says what would be done.
	DryRun bool
	Logger hclog.Logger
}

// Recovery says what a recovery found and did.
type Recovery struct {
	ReplicaID string
	ClusterID string
	// Members of the configuration that is given up.
	Members []Member
	// LastIndex of what is kept of the log. What is not known to be committed counts
	// as committed.
	LastIndex uint64
	// Cut is how many entries behind LastIndex are given up since the first of them
	// cannot be read, which CutReason says; 0: none.
	Cut       uint64
	CutReason string
	State     fsm.SnapshotInfo
	// Backup is the copy of the data directory; empty after a dry run.
	Backup string
}

// Recover makes the replica of a data directory the only member of its cluster
// when a quorum is lost for good. The replica must not run. A copy of the
// directory is made first. The state gets a new generation, and the ids of the
// other members are barred: they set their data aside and join anew. Should they
// go on as a cluster of their own, there are two. Entries from the first one on
// that cannot be read are cut off. The error is ErrRemoved for a replica that was
// removed before: it would be a second cluster beside the one that goes on. Run by
// root, it leaves everything to the owner of the directory.
func Recover(ctx context.Context, options RecoverOptions) (recovery Recovery, err error) {
	options.Logger = cmp.Or(options.Logger, hclog.NewNullLogger())
	stopped, err := datadir.Take(options.DataDir)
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
	if err := carryOut(stopped, &recovery, options); err != nil {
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
	if stopped.Removed() {
		return recovery, errNotToBeRecovered(recovery)
	}
	if err := stopped.CheckState(); err != nil {
		return recovery, err
	}
	dir, err := stopped.Open(true, logger)
	if err != nil {
		return recovery, err
	}
	found, err := replay(dir)
	if err := errors.Join(err, dir.Close()); err != nil {
		return recovery, storeFailed(err)
	}
	recovery.LastIndex, recovery.Cut, recovery.CutReason = found.last, found.cut, found.cutReason
	recovery.Members = membersOf(found.configuration)
	_, member := raftnet.ServerOf(found.configuration.Servers, recovery.ReplicaID)
	if !member || found.store.View().ReplicaRemoved(recovery.ReplicaID) {
		return recovery, errNotToBeRecovered(recovery)
	}
	return recovery, nil
}

func errNotToBeRecovered(found Recovery) error {
	return fmt.Errorf("%w %s: set the data directory of %s aside and let it join anew", ErrRemoved, found.ClusterID, found.ReplicaID)
}

// replayed is what the files of a replica come to.
type replayed struct {
	store         *fsm.Store
	configuration raft.Configuration
	last          uint64 // index of the last entry that can be read
	cut           uint64 // entries behind it
	cutReason     string
}

// replay goes through the files as raft.RecoverCluster will do it.
func replay(dir *datadir.Dir) (found replayed, err error) {
	defer func() {
		if reason := recover(); reason != nil { // the libraries', over what no checksum covers
			err = fmt.Errorf("the log cannot be read: %v", reason)
		}
	}()
	found.store = fsm.New()
	machine := &stateMachine{store: found.store, fail: func(error) {}, leaderStarted: func() {}}
	if err := found.restore(dir, machine); err != nil {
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
	if end > found.last && first > found.last+1 {
		return found, fmt.Errorf("the log begins at index %d, and the snapshot ends at index %d", first, found.last)
	}
	for index := found.last + 1; index <= end; index++ {
		var entry raft.Log
		if err := dir.Log.Logs.GetLog(index, &entry); err != nil {
			found.cut, found.cutReason = end-index+1, fmt.Sprintf("entry %d cannot be read: %v", index, err)
			return found, nil
		}
		switch entry.Type {
		case raft.LogCommand:
			machine.Apply(&entry)
		case raft.LogConfiguration:
			found.configuration = raft.DecodeConfiguration(entry.Data)
		}
		if machine.stopped != nil {
			return found, machine.stopped
		}
		found.last = index
	}
	return found, nil
}

// restore begins with the newest snapshot that is whole.
func (s *replayed) restore(dir *datadir.Dir, machine *stateMachine) error {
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
		if machine.stopped != nil {
			return machine.stopped
		}
		if err == nil {
			s.configuration, s.last = snapshot.Configuration, snapshot.Index
			return nil
		}
	}
	if len(snapshots) > 0 {
		return errors.New("no snapshot can be read")
	}
	return nil
}

// carryOut does what was planned.
func carryOut(stopped *datadir.Stopped, recovery *Recovery, options RecoverOptions) (err error) {
	dir, err := stopped.Open(false, options.Logger)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dir.Close()) }()
	if err := stopped.Accept(recovery.LastIndex); err != nil {
		return storeFailed(err)
	}
	if recovery.Cut > 0 {
		if err := dir.Log.Logs.DeleteRange(recovery.LastIndex+1, recovery.LastIndex+recovery.Cut); err != nil {
			return storeFailed(err)
		}
	}
	config := raft.DefaultConfig()
	config.LocalID, config.Logger = raft.ServerID(recovery.ReplicaID), options.Logger
	_, transport := raft.NewInmemTransport(raft.ServerAddress(options.Advertise))
	machine := &recoveredMachine{
		stateMachine: stateMachine{store: fsm.New(), fail: func(error) {}, leaderStarted: func() {}},
		members:      recovery.Members, survivor: recovery.ReplicaID,
	}
	err = raft.RecoverCluster(config, machine, dir.Log.Logs, dir.Log.Stable, dir.Snapshots, transport, raft.Configuration{
		Servers: []raft.Server{{Suffrage: raft.Voter, ID: config.LocalID, Address: raft.ServerAddress(options.Advertise)}},
	})
	if err := cmp.Or(machine.stopped, err); err != nil {
		return storeFailed(err)
	}
	// The next start takes the keys from the recovered state. After a failure the replica
	// needs the old ones to rejoin.
	if err := stopped.ForgetKeys(); err != nil {
		return storeFailed(err)
	}
	recovery.State = machine.info
	return nil
}

// storeFailed makes an error ErrStoreFailed, or leaves it what it is already.
func storeFailed(err error) error {
	for _, known := range []error{ErrStoreFailed, ErrUnknownSchema, ErrDataDir} {
		if errors.Is(err, known) {
			return err
		}
	}
	return fmt.Errorf("%w: %w", ErrStoreFailed, err)
}

// recoveredMachine replays the log, and snapshots what comes of it as the state of
// a new generation.
type recoveredMachine struct {
	stateMachine
	members  []Member
	survivor string
	info     fsm.SnapshotInfo
}

// Snapshot implements raft.FSM.
func (m *recoveredMachine) Snapshot() (raft.FSMSnapshot, error) {
	if m.stopped != nil {
		return nil, m.stopped
	}
	m.denyOthers()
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

// denyOthers removes the other members from the state, and notes the recovery in the
// history, as the last entry of the old generation:
// at the index and in the term of the last one.
func (m *recoveredMachine) denyOthers() {
	view := m.store.View()
	entry := &slimcppb.Entry{}
	var removed []string
	for _, member := range m.members {
		if member.ReplicaID == m.survivor {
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
				Identity: m.survivor, Proof: "replica", Action: "recover cluster",
				Subject: "replica=" + m.survivor + " removed=" + strings.Join(removed, ","),
			},
			Payload: &slimcppb.Command_Note{Note: &slimcppb.Note{}},
		})
	}
	if len(entry.GetCommands()) > 0 {
		m.store.Apply(view.Index(), view.Term(), entry)
	}
}
