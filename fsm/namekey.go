package fsm

import (
	"sync/atomic"
	"unique"

	"google.golang.org/protobuf/proto"
)

// NameKey stands for a name in eight bytes. Equal names have equal keys. A name is encoded
// once, when its key is made, however many nodes get a route to it.
type NameKey struct{ handle unique.Handle[encodedName] }

type encodedName struct {
	name    Name
	encoded string
}

// Key returns the key of a name. A NameRecord has its own ready.
func (n Name) Key() NameKey {
	encoded, err := proto.Marshal(n.Wire())
	if err != nil {
		encoded = nil // a part of a name would kill a node
	}
	return NameKey{unique.Make(encodedName{n, string(encoded)})}
}

// Name returns the name.
func (k NameKey) Name() Name { return k.handle.Value().name }

// Encoded returns the bytes of Name.Wire. They are empty for a name that is not UTF-8, which
// neither ParseName nor the state accepts.
func (k NameKey) Encoded() string { return k.handle.Value().encoded }

// newNameRecord returns a record that shares its strings with its key.
func newNameRecord(name Name) *NameRecord {
	key := name.Key()
	return &NameRecord{Name: key.Name(), Key: key, ruled: new(atomic.Pointer[ruledClass])}
}

// setAnnouncers sets who announces the name of a new record.
func (r *NameRecord) setAnnouncers(announcers []Announcer) {
	r.Announcers = announcers
	if len(announcers) > 0 {
		r.origin = keyOfGroups(r.Groups())
	}
}

// NameKey is Name.Key, and cheaper for a name that is announced.
func (v *View) NameKey(name Name) NameKey {
	if record, ok := v.NameRecord(name); ok {
		return record.Key
	}
	return name.Key()
}
