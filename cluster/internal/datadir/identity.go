package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/google/uuid"

	"github.com/slim-cp/slim-cp/cluster/internal/errs"
	"github.com/slim-cp/slim-cp/cluster/internal/raftlog"
)

const identityFile = "identity.json"

// Identity is a replica's persistent identity: its replica id, its cluster and its number of starts.
// The replica id is generated with the data directory and never changes, even if the replica is
// renamed.
type Identity struct {
	dir *openedDir

	writeMu sync.Mutex
	// record is read without the lock, since every request needs the ids while a write may hang.
	record atomic.Pointer[identityRecord]
}

type identityRecord struct {
	ReplicaID string `json:"replica_id"`
	// ClusterID is empty until the cluster was initialised.
	ClusterID string `json:"cluster_id,omitempty"`
	// Joining is the id of the cluster that the replica is joining, until that cluster's state has arrived.
	Joining string `json:"joining_cluster_id,omitempty"`
	// Boots counts the starts of the replica, including the current one. It is written before it is
	// used, so no two starts have the same number unless the directory was copied, or restored from an
	// older image.
	Boots uint64 `json:"boots,omitempty"`
	// MaxTerm is an upper bound of the stored Raft term (see checkTerm). It is 0 if version 0.8.0 or an
	// earlier one has started last, since these drop the field when they count their start.
	MaxTerm uint64 `json:"max_term,omitempty"`
}

func (r identityRecord) ownOrJoiningClusterID() string { return cmp.Or(r.ClusterID, r.Joining) }

func newIdentity(dir *openedDir, name string) *Identity {
	id := uuid.New()
	return identityOf(dir, identityRecord{ReplicaID: fmt.Sprintf("%s-%x", name, id[:4])})
}

func identityOf(dir *openedDir, record identityRecord) *Identity {
	i := &Identity{dir: dir}
	i.record.Store(&record)
	return i
}

// loadIdentity returns an error that is fs.ErrNotExist if the directory has no
// identity yet.
func loadIdentity(dir dirPath) (record identityRecord, err error) {
	switch err := dir.readChecked(identityFile, &record); {
	case errors.Is(err, errDamaged):
		return record, raftlog.Damaged(fmt.Errorf("%w: %w", raftlog.ErrOpen, err))
	case err != nil:
		return record, fmt.Errorf("%w: %w", raftlog.ErrOpen, err)
	case record.ReplicaID == "":
		return record, raftlog.Damaged(fmt.Errorf("%w: %s is damaged: replica_id is missing", raftlog.ErrOpen, dir.path(identityFile)))
	}
	return record, nil
}

func (i *Identity) get() identityRecord { return *i.record.Load() }

// ReplicaID returns the replica's id: its name and eight hexadecimal digits.
func (i *Identity) ReplicaID() string { return i.get().ReplicaID }

// ClusterID returns the id of the cluster whose state the replica has, empty if there is none.
func (i *Identity) ClusterID() string { return i.get().ClusterID }

// JoiningClusterID returns the id of the cluster that the replica is joining, empty if there
// is none.
func (i *Identity) JoiningClusterID() string { return i.get().Joining }

// OwnOrJoiningClusterID returns the id of the cluster that the replica is a member of or is
// joining, empty if there is none.
func (i *Identity) OwnOrJoiningClusterID() string { return i.get().ownOrJoiningClusterID() }

// BootCount returns how often the replica has been started, including the current start.
func (i *Identity) BootCount() uint64 { return i.get().Boots }

// SetJoiningClusterID durably records which cluster the replica is joining; "" means none. It does nothing if
// the replica is already a member.
func (i *Identity) SetJoiningClusterID(clusterID string) error {
	return i.update(func(record *identityRecord) error {
		if record.ClusterID == "" {
			record.Joining = clusterID
		}
		return nil
	})
}

// countBoot durably increments the number of starts, and sets MaxTerm for the term of this start.
func (i *Identity) countBoot(term uint64) error {
	return i.update(func(record *identityRecord) error {
		record.Boots++
		record.MaxTerm = term + termReserve
		return nil
	})
}

// allowTerm durably raises MaxTerm, if a term that is about to be stored is above it.
func (i *Identity) allowTerm(term uint64) error {
	return i.update(func(record *identityRecord) error {
		if term > record.MaxTerm {
			record.MaxTerm = term + termReserve
		}
		return nil
	})
}

// repairIdentity writes the file again if it differs from the identity in memory.
func (i *Identity) repairIdentity() (bool, error) {
	i.writeMu.Lock()
	defer i.writeMu.Unlock()
	return i.dir.rewriteChecked(identityFile, i.get())
}

// AdoptClusterID stores the state's cluster id if the directory has none yet, and returns an error if
// the directory belongs to another cluster. Raft cannot distinguish the logs of two clusters, and would
// merge them silently.
func (i *Identity) AdoptClusterID(clusterID string) error {
	return i.update(func(record *identityRecord) error {
		switch {
		case record.ClusterID == clusterID:
		case record.ClusterID != "":
			return fmt.Errorf("%w: the data directory belongs to cluster %s, its state to cluster %q; %s",
				errs.ErrWrongCluster, record.ClusterID, clusterID, setAsideAdvice)
		case record.Joining != "" && record.Joining != clusterID:
			return fmt.Errorf("%w: the replica is joining cluster %s, its state is that of cluster %q; %s",
				errs.ErrWrongCluster, record.Joining, clusterID, setAsideAdvice)
		default:
			record.ClusterID, record.Joining = clusterID, ""
		}
		return nil
	})
}

// update changes the stored identity. The change becomes visible only after it is on the disk.
func (i *Identity) update(change func(*identityRecord) error) error {
	i.writeMu.Lock()
	defer i.writeMu.Unlock()
	record := i.get()
	if err := change(&record); err != nil || record == i.get() {
		return err
	}
	if err := i.dir.writeChecked(identityFile, record); err != nil {
		return fmt.Errorf("%w: %w", raftlog.ErrFailed, err)
	}
	i.record.Store(&record)
	return nil
}
