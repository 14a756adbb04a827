package simulator

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
	"github.com/google/uuid"

	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// noInstance fills both halves of the instance id of a name that means no
// particular instance.
const noInstance = ^uint64(0)

// ErrName means that a text cannot be parsed as a name.
var ErrName = errors.New("not a name")

// NewName builds the name of one application instance: three components and
// the two halves of its 128-bit id, with the hashes that nodes forward by.
func NewName(first, second, third string, high, low uint64) *dataplanepb.Name {
	return &dataplanepb.Name{
		Name: &dataplanepb.EncodedName{
			Component_0: hashComponent(first),
			Component_1: hashComponent(second),
			Component_2: hashComponent(third),
			NameId:      &dataplanepb.NameId{Id_0: high, Id_1: low},
		},
		StrName: &dataplanepb.StringName{StrComponent_0: first, StrComponent_1: second, StrComponent_2: third},
	}
}

// ParseName reads "a/b/c", a name without instance, or "a/b/c/UUID".
func ParseName(text string) (*dataplanepb.Name, error) {
	parts := strings.Split(text, "/")
	if len(parts) != 3 && len(parts) != 4 {
		return nil, fmt.Errorf("%w: %q: want a/b/c or a/b/c/UUID", ErrName, text)
	}
	if slices.Contains(parts, "") {
		return nil, fmt.Errorf("%w: %q: a component is empty", ErrName, text)
	}
	if len(parts) == 3 {
		return NewName(parts[0], parts[1], parts[2], noInstance, noInstance), nil
	}
	id, err := uuid.Parse(parts[3])
	if err != nil {
		return nil, fmt.Errorf("%w: %q: the instance is not a UUID", ErrName, text)
	}
	return NewName(parts[0], parts[1], parts[2], binary.BigEndian.Uint64(id[:8]), binary.BigEndian.Uint64(id[8:])), nil
}

// FormatName is the reverse of ParseName. It accepts incomplete names.
func FormatName(name *dataplanepb.Name) string {
	s := name.GetStrName()
	text := s.GetStrComponent_0() + "/" + s.GetStrComponent_1() + "/" + s.GetStrComponent_2()
	key := keyOf(name)
	if !key.hasInstance() {
		return text
	}
	var id uuid.UUID
	binary.BigEndian.PutUint64(id[:8], key.idHigh)
	binary.BigEndian.PutUint64(id[8:], key.idLow)
	return text + "/" + id.String()
}

// hashComponent returns the XXH64, with seed 0, of the text followed by the byte 0xFF. That terminator
// keeps the components apart in a concatenation.
func hashComponent(text string) uint64 {
	return xxhash.Sum64(append([]byte(text), 0xFF))
}

// serviceHashes has the hashes of a name's three components, which all instances of the service share.
type serviceHashes [3]uint64

// nameKey is the part of a name by which a node forwards: the hashes of its components and its instance
// id, but not its text.
type nameKey struct {
	service       serviceHashes
	idHigh, idLow uint64
}

func keyOf(name *dataplanepb.Name) nameKey {
	encoded := name.GetName()
	key := nameKey{
		service: serviceHashes{encoded.GetComponent_0(), encoded.GetComponent_1(), encoded.GetComponent_2()},
		idHigh:  noInstance,
		idLow:   noInstance,
	}
	if id := encoded.GetNameId(); id != nil {
		key.idHigh, key.idLow = id.GetId_0(), id.GetId_1()
	}
	return key
}

func (k nameKey) hasInstance() bool {
	return k.idHigh != noInstance || k.idLow != noInstance
}

func compareKeys(a, b nameKey) int {
	if a.service != b.service {
		return slices.Compare(a.service[:], b.service[:])
	}
	return cmp.Or(cmp.Compare(a.idHigh, b.idHigh), cmp.Compare(a.idLow, b.idLow))
}

// nameIdentity is a comparable form of a whole name, including its text. A controller tracks its routes
// by this form, so equal hashes with different texts count as different names.
type nameIdentity struct {
	key                                nameKey
	hasInstanceID                      bool
	component0, component1, component2 string
}

func identityOf(name *dataplanepb.Name) nameIdentity {
	s := name.GetStrName()
	return nameIdentity{
		key:           keyOf(name),
		hasInstanceID: name.GetName().GetNameId() != nil,
		component0:    s.GetStrComponent_0(),
		component1:    s.GetStrComponent_1(),
		component2:    s.GetStrComponent_2(),
	}
}
