package datadir

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"sync"

	"github.com/google/uuid"

	"github.com/slim-cp/slim-cp/cluster/internal/errs"
	"github.com/slim-cp/slim-cp/cluster/raftlog"
)

const identityFile = "identity.json"

// Identity is who a replica is. It is drawn with the data directory and never
// changes, whatever the replica is called later.
type Identity struct {
	dir files

	mu     sync.Mutex
	record identityRecord
}

type identityRecord struct {
	ReplicaID string `json:"replica_id"`
	// ClusterID is empty until the cluster was initialised.
	ClusterID string `json:"cluster_id,omitempty"`
	// Joining is the id of a cluster that the replica is joining: none of its
	// state is here yet.
	Joining string `json:"joining_cluster_id,omitempty"`
	// Boots is the number of the present start. It is written before it is used, so
	// that no two starts have the same one unless the directory was copied, or put back
	// from an older image.
	Boots uint64 `json:"boots,omitempty"`
}

func newIdentity(dir files, name string) *Identity {
	id := uuid.New()
	return &Identity{dir: dir, record: identityRecord{
		ReplicaID: fmt.Sprintf("%s-%x", name, id[:4]),
	}}
}

// loadIdentity returns an error that is fs.ErrNotExist if the directory has no
// identity yet.
func loadIdentity(dir files) (*Identity, error) {
	path := dir.path(identityFile)
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	i := &Identity{dir: dir}
	if err := json.Unmarshal(content, &i.record); err != nil {
		return nil, fmt.Errorf("%w: %s is damaged: %w; %s", raftlog.ErrOpen, path, err, SetAside)
	}
	if i.record.ReplicaID == "" {
		return nil, fmt.Errorf("%w: %s is damaged: replica_id is missing; %s", raftlog.ErrOpen, path, SetAside)
	}
	return i, nil
}

func (i *Identity) get() identityRecord {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.record
}

// ReplicaID returns the name and eight hexadecimal digits.
func (i *Identity) ReplicaID() string { return i.get().ReplicaID }

// ClusterID returns the id of the cluster whose state the replica has, empty if there is none.
func (i *Identity) ClusterID() string { return i.get().ClusterID }

// Joining returns the id of the cluster that the replica is joining, empty if there
// is none.
func (i *Identity) Joining() string { return i.get().Joining }

// OwnCluster returns the id of the cluster that the replica is a member of or is
// joining, empty if there is none.
func (i *Identity) OwnCluster() string {
	record := i.get()
	return cmp.Or(record.ClusterID, record.Joining)
}

// Boots returns the number of the present start.
func (i *Identity) Boots() uint64 { return i.get().Boots }

// Join notes, durably, which cluster the replica is joining; empty: none. A member joins no more.
func (i *Identity) Join(clusterID string) error {
	return i.update(func(record *identityRecord) error {
		if record.ClusterID == "" {
			record.Joining = clusterID
		}
		return nil
	})
}

// begin counts a start, durably.
func (i *Identity) begin() error {
	return i.update(func(record *identityRecord) error {
		record.Boots++
		return nil
	})
}

// Adopt compares the cluster id of the state with the data directory's. The
// first one that is seen is kept. Two clusters' logs look alike to Raft, which
// would merge them silently.
func (i *Identity) Adopt(clusterID string) error {
	return i.update(func(record *identityRecord) error {
		switch {
		case record.ClusterID == clusterID:
		case record.ClusterID != "":
			return fmt.Errorf("%w: the data directory belongs to cluster %s, its state to cluster %q; %s",
				errs.ErrWrongCluster, record.ClusterID, clusterID, SetAside)
		case record.Joining != "" && record.Joining != clusterID:
			return fmt.Errorf("%w: the replica is joining cluster %s, its state is that of cluster %q; %s",
				errs.ErrWrongCluster, record.Joining, clusterID, SetAside)
		default:
			record.ClusterID, record.Joining = clusterID, ""
		}
		return nil
	})
}

// update changes the record. Nobody sees the change before it is on the disk.
func (i *Identity) update(change func(*identityRecord) error) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	record := i.record
	if err := change(&record); err != nil || record == i.record {
		return err
	}
	content, err := json.MarshalIndent(record, "", "  ")
	if err != nil {
		return err
	}
	if err := i.dir.write(identityFile, append(content, '\n')); err != nil {
		return fmt.Errorf("%w: %w", raftlog.ErrFailed, err)
	}
	i.record = record
	return nil
}
