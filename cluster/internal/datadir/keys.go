package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync/atomic"

	"github.com/slim-cp/slim-cp/cluster/durable"
	"github.com/slim-cp/slim-cp/cluster/raftlog"
	"github.com/slim-cp/slim-cp/fsm"
)

// keysFile holds the membership keys. The state has them too, but a replica that has just
// started applies nothing before it has a leader, and it needs the keys to elect one.
const keysFile = "membership.json"

// keysRecord is the content of keysFile. It is replaced, never changed.
type keysRecord struct {
	// Index is that of the state from which it was taken.
	Index  uint64            `json:"index"`
	Newest uint64            `json:"newest"`
	Keys   map[uint64][]byte `json:"keys"`
	// Reported is the newest key that each replica has on its disk.
	Reported map[string]uint64 `json:"reported"`
}

// Keys implements peer.Keys.
type Keys struct {
	path     string
	isMember func(replicaID string) bool
	record   atomic.Pointer[keysRecord]
}

// LoadKeys reads the membership keys. isMember is asked about replicas that have reported none.
func (d *Dir) LoadKeys(isMember func(replicaID string) bool) (*Keys, error) {
	k, record := &Keys{path: d.files.path(keysFile), isMember: isMember}, &keysRecord{}
	content, err := os.ReadFile(k.path)
	if err == nil {
		err = json.Unmarshal(content, record)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: %s is damaged: %w; replace it with the file of another member", raftlog.ErrOpen, k.path, err)
	}
	k.record.Store(record)
	return k, nil
}

// Newest implements peer.Keys.
func (k *Keys) Newest() uint64 { return k.record.Load().Newest }

// Key implements peer.Keys.
func (k *Keys) Key(index uint64) []byte { return k.record.Load().Keys[index] }

// Required implements peer.Keys. A member needs the key that it has reported, not the
// newest one: the replica with the longest log may not have applied a removal yet, and
// nobody else could win the election. A replica that is unknown here joined later, so it
// has every key that this one has.
func (k *Keys) Required(replicaID string) uint64 {
	record := k.record.Load()
	if reported, ok := record.Reported[replicaID]; ok {
		return reported
	}
	if k.isMember(replicaID) {
		return 0 // it has just been added, and gets the keys with the log
	}
	return record.Newest
}

// Follow takes the keys from a newer state. It writes the file if anything has changed,
// which is rare. Only the goroutine that applies the log calls it.
func (k *Keys) Follow(view *fsm.View) error {
	keys, stored := view.MembershipKeys(), k.record.Load()
	if len(keys) == 0 || view.Index() <= stored.Index {
		return nil // at a start the log is applied again
	}
	newest := keys[len(keys)-1].GetIndex()
	same := newest == stored.Newest
	for replica := range view.Replicas() {
		same = same && replica.MembershipKey == stored.Reported[replica.ID]
	}
	if same {
		return nil
	}
	record := &keysRecord{Index: view.Index(), Newest: newest, Keys: map[uint64][]byte{}, Reported: map[string]uint64{}}
	for _, key := range keys {
		record.Keys[key.GetIndex()] = key.GetValue()
	}
	for replica := range view.Replicas() {
		if replica.MembershipKey != 0 {
			record.Reported[replica.ID] = replica.MembershipKey
		}
	}
	content, err := json.Marshal(record)
	if err == nil {
		err = durable.WriteFile(k.path, content)
	}
	if err != nil {
		return err
	}
	k.record.Store(record)
	return nil
}
