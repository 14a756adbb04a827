package cluster

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/slim-cp/slim-cp/cluster/durable"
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

// membershipKeys implements peer.Keys.
type membershipKeys struct {
	path     string
	isMember func(replicaID string) bool
	record   atomic.Pointer[keysRecord]
}

func newMembershipKey() []byte {
	key := make([]byte, fsm.MembershipKeyBytes)
	_, _ = rand.Read(key) // it never fails
	return key
}

func loadMembershipKeys(dataDir string, isMember func(replicaID string) bool) (*membershipKeys, error) {
	k, record := &membershipKeys{path: filepath.Join(dataDir, keysFile), isMember: isMember}, &keysRecord{}
	content, err := os.ReadFile(k.path)
	if err == nil {
		err = json.Unmarshal(content, record)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: %s is damaged: %w; replace it with the file of another member", ErrDataDir, k.path, err)
	}
	k.record.Store(record)
	return k, nil
}

// Newest implements peer.Keys.
func (k *membershipKeys) Newest() uint64 { return k.record.Load().Newest }

// Key implements peer.Keys.
func (k *membershipKeys) Key(index uint64) []byte { return k.record.Load().Keys[index] }

// Required implements peer.Keys. A member needs the key that it has reported, not the
// newest one: the replica with the longest log may not have applied a removal yet, and
// nobody else could win the election. A replica that is unknown here joined later, so it
// has every key that this one has.
func (k *membershipKeys) Required(replicaID string) uint64 {
	record := k.record.Load()
	if reported, ok := record.Reported[replicaID]; ok {
		return reported
	}
	if k.isMember(replicaID) {
		return 0 // it has just been added, and gets the keys with the log
	}
	return record.Newest
}

// follow takes the keys from a newer state. It writes the file if anything has changed,
// which is rare. Only the goroutine that applies the log calls it.
func (k *membershipKeys) follow(view *fsm.View) error {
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

// followKeys keeps the membership keys up to date. On a full disk the replica goes on with
// those that it has reported, and tries again with the next entry.
func (r *Replica) followKeys() {
	if r.keys == nil {
		return
	}
	if err := r.keys.follow(r.store.View()); err != nil {
		r.repeated.Warn("could not save the membership keys", "error", err)
	}
}

// inConfiguration reports whether Raft runs and has a member of that id.
func (r *Replica) inConfiguration(replicaID string) bool {
	if !r.gate.isStarted() {
		return false
	}
	_, ok := r.member(replicaID)
	return ok
}
