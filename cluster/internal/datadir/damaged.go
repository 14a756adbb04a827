package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/cluster/internal/raftlog"
	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// maxEntriesBeforeInit is how many of a log's first entries are searched for the command that names its cluster.
const maxEntriesBeforeInit = 16

// Damaged is the locked data directory of a replica that has stopped, with what can still be read of it.
type Damaged struct {
	Name      string
	ClusterID string // "" if it cannot be read
	Witness   *slimcppb.Witness

	root *openedDir // nil if the replica has no directory in which it may write
	lock *os.File
}

// LockDamaged locks a data directory that could not be opened, until Release, unless it must wait for an
// operator. name is used only if the identity cannot be read: otherwise a copy of one replica could pass for another.
func LockDamaged(path, name string) (*Damaged, error) {
	d := &Damaged{Name: name}
	if err := d.lockAndRead(&openedDir{dirPath: dirPath(path)}, ""); err != nil {
		return nil, err
	}
	return d, nil
}

// LockDamaged is like the function of that name, for a directory that was open and is closed. What the
// replica remembers counts before the files, which may be gone or another's. witness is nil unless
// the replica has shown one to a leader before it stopped.
func (d *Dir) LockDamaged(witness *slimcppb.Witness) (*Damaged, error) {
	if d.remembersOnlyCopy() {
		return nil, ErrMayBeOnlyCopy
	}
	damaged := &Damaged{Name: fsm.ReplicaName(d.ReplicaID()), ClusterID: d.OwnOrJoiningClusterID(), Witness: &slimcppb.Witness{}}
	switch moved := d.root.check(); {
	case errors.Is(moved, ErrReplaced) && d.root.holdsReplica():
		return nil, replacedError(d.root.dirPath)
	case errors.Is(moved, ErrReplaced), errors.Is(moved, fs.ErrNotExist) && makeDir(string(d.root.dirPath)) != nil:
		// The replica has nothing to move, and nowhere to note its cluster: under systemd, only the next
		// start gets a directory again. The members then invite that start to join.
	default:
		if err := damaged.lockAndRead(&openedDir{dirPath: d.root.dirPath}, d.ReplicaID()); err != nil {
			return nil, err
		}
	}
	if witness != nil {
		damaged.Witness = witness
	} else if damaged.Witness.DroppedGeneration == nil {
		damaged.Witness.CommittedIndex = max(damaged.Witness.GetCommittedIndex(), d.LastCommitted().Index)
	}
	return damaged, nil
}

// lockAndRead locks the directory, and reads its files. ownID is the id under
// which this process has run, or "".
func (d *Damaged) lockAndRead(root *openedDir, ownID string) (err error) {
	if d.lock, err = root.openAndLock(); err != nil {
		return err
	}
	d.root = root
	defer func() {
		if err != nil {
			err = errors.Join(err, d.Release())
		}
	}()
	if identity, err := loadIdentity(root.dirPath); err == nil {
		if ownID != "" && identity.ReplicaID != ownID {
			return replacedError(root.dirPath)
		}
		d.Name = fsm.ReplicaName(identity.ReplicaID)
	}
	if err := root.checkMayRepair(); err != nil {
		return err
	}
	log := root.openStoredLog()
	if log != nil {
		defer func() { _ = log.Close() }() // It was only read.
	}
	for _, id := range root.namedClusters(log) {
		if d.ClusterID != "" && d.ClusterID != id {
			return fmt.Errorf("some of its files are of cluster %s, and not of %s: move them away yourself", id, d.ClusterID)
		}
		d.ClusterID = id
	}
	d.Witness = root.storedWitness(log)
	return nil
}

// openStoredLog opens the log of a directory that is not in use, for reading. It returns nil if that fails.
func (f dirPath) openStoredLog() *raftlog.Store {
	path := f.path(raftlog.FileName)
	if _, err := raftlog.Check(path); err != nil {
		return nil
	}
	log, _ := raftlog.OpenChecked(path, true)
	return log
}

// namedClusters returns the ids of the clusters that the identity, the snapshots and the log name, as far
// as these can be read. Each has a checksum, so damage invents no cluster. log may be nil.
func (f dirPath) namedClusters(log *raftlog.Store) (ids []string) {
	if identity, err := loadIdentity(f); err == nil {
		ids = append(ids, identity.ownOrJoiningClusterID())
	}
	names, _ := f.snapshotNames() // The start has reported that error.
	for _, name := range names {
		if state, err := os.Open(f.path(snapshotFile(name.id, stateFile))); err == nil {
			ids = append(ids, fsm.SnapshotClusterID(state))
			_ = state.Close()
		}
	}
	if log != nil {
		ids = append(ids, clusterInLog(log.Logs))
	}
	return slices.DeleteFunc(ids, func(id string) bool { return id == "" })
}

// clusterInLog returns the id with which a log's cluster was initialised, or "" if that entry is gone.
func clusterInLog(logs raft.LogStore) string {
	for index := range uint64(maxEntriesBeforeInit) {
		var stored raft.Log
		var entry slimcppb.Entry
		if logs.GetLog(index+1, &stored) != nil || stored.Type != raft.LogCommand || proto.Unmarshal(stored.Data, &entry) != nil {
			continue
		}
		for _, command := range entry.GetCommands() {
			if id := command.GetInitCluster().GetClusterId(); id != "" {
				return id
			}
		}
	}
	return ""
}

// FreeBytes returns the room on the directory's disk, or nil if that is not known.
func (d *Damaged) FreeBytes() *uint64 {
	if d.root == nil {
		return nil
	}
	return d.root.freeBytes()
}

// Release unlocks the directory.
func (d *Damaged) Release() error {
	if d.root == nil {
		return nil
	}
	return errors.Join(d.lock.Close(), d.root.close())
}

// KeepAsOnlyCopy is like that of Dir.
func (d *Damaged) KeepAsOnlyCopy(lacks string) error {
	if d.root == nil {
		return nil
	}
	return d.root.keepAsOnlyCopy(lacks)
}

// SetAside moves the replica's files into a new folder, whose path it returns, and gives the replica a new id.
// The path is "" if the replica has no directory.
func (d *Damaged) SetAside(repair Repair) (string, error) {
	if d.root == nil {
		return "", nil
	}
	repair.Name, repair.Folder = d.Name, d.root.unusedName(asidePrefix+time.Now().UTC().Format("20060102T150405Z"))
	if err := d.root.writeChecked(repairFile, repair); err != nil {
		return "", err
	}
	return d.root.path(repair.Folder), d.root.finishRepair()
}
