package fsm

import (
	"sync/atomic"
	"unique"

	"google.golang.org/protobuf/proto"
)

// NameKey is an interned name. It takes eight bytes, and equal names have equal keys. A name is encoded
// once, when its key is made, however many nodes get a route to it.
type NameKey struct{ handle unique.Handle[encodedName] }

type encodedName struct {
	name    Name
	encoded string
}

// Key returns the key of a name. If there is a NameRecord, its field Key is cheaper.
func (n Name) Key() NameKey {
	encoded, err := proto.Marshal(n.Wire())
	if err != nil {
		encoded = nil // a partly encoded name would crash the task that handles commands in a node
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
	return &NameRecord{Name: key.Name(), Key: key, ruled: new(atomic.Pointer[cachedClass])}
}

// setAnnouncers sets the announcers of a new record, and the key of their groups.
func (r *NameRecord) setAnnouncers(announcers []Announcer) {
	r.Announcers = announcers
	if len(announcers) > 0 {
		r.origin = keyOfGroups(r.Groups())
	}
}

// NameKey returns name.Key(), but without encoding the name again if it is announced.
func (v *View) NameKey(name Name) NameKey {
	if record, ok := v.NameRecord(name); ok {
		return record.Key
	}
	return name.Key()
}
