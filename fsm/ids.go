package fsm

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/google/uuid"

	"github.com/slim-cp/slim-cp/internal/text/unicode15"
)

const maxIDBytes = 253

// ErrBadID is wrapped by the errors of CheckNodeID.
var ErrBadID = errors.New("malformed id")

// NodeID returns a node's full id: group/node, or the bare id without a group.
func NodeID(group, node string) string {
	if group == "" {
		return node
	}
	return group + "/" + node
}

// CheckNodeID validates the group and node id that a node registers with (protocol A8). It refuses what
// would make a full id ambiguous, and what a line of a log or list cannot show. "/" separates the group
// from the node, and route listings show "*" in place of a node for an announcement.
func CheckNodeID(group, node string) error {
	if err := checkGroup(group); err != nil {
		return err
	}
	switch err := checkID("node id", node); {
	case node == "":
		return fmt.Errorf("%w: node id is empty", ErrBadID)
	case err != nil:
		return err
	case strings.ContainsFunc(node, unicode15.IsControl):
		return fmt.Errorf("%w: node id %s has a control character", ErrBadID, unicode15.Quote(node))
	case group == "" && strings.Contains(node, "/"):
		return fmt.Errorf("%w: node id %s has a /, which is accepted only beside a group", ErrBadID, unicode15.Quote(node))
	}
	return nil
}

// CheckGroup validates the name of a group (protocol A8). It refuses the empty name, which nodes
// without a group have.
func CheckGroup(group string) error {
	if group == "" {
		return fmt.Errorf("%w: group is empty", ErrBadID)
	}
	return checkGroup(group)
}

func checkGroup(group string) error {
	if err := checkID("group", group); err != nil {
		return err
	}
	for _, r := range group {
		if unicode15.IsControl(r) || r == '/' {
			return fmt.Errorf("%w: group %s has %+q, which is not accepted", ErrBadID, unicode15.Quote(group), r)
		}
	}
	return nil
}

// checkID makes the checks that groups and node ids have in common.
func checkID(what, id string) error {
	switch {
	case id == "*":
		return fmt.Errorf("%w: %s %s is reserved", ErrBadID, what, unicode15.Quote(id))
	case len(id) > maxIDBytes:
		return fmt.Errorf("%w: %s of %d bytes, at most %d are accepted", ErrBadID, what, len(id), maxIDBytes)
	case !utf8.ValidString(id):
		return fmt.Errorf("%w: %s %s is not UTF-8", ErrBadID, what, unicode15.Quote(id))
	}
	return nil
}

// checkGroup validates the name of a group under the active schema. Schema 1 also refuses white space,
// ':' and '|'.
func (a *applier) checkGroup(group string) error {
	if err := checkGroup(group); err != nil || a.meta.ActiveSchema >= historySchema {
		return err
	}
	for _, r := range group {
		if unicode15.IsSpace(r) || r == ':' || r == '|' {
			return fmt.Errorf("%w: group %s has %+q, which is not accepted", ErrBadID, unicode15.Quote(group), r)
		}
	}
	return nil
}

// checkNodeID validates a group and node id under the active schema. Schema 1 refuses more characters.
func (a *applier) checkNodeID(group, node string) error {
	if err := CheckNodeID(group, node); err != nil || a.meta.ActiveSchema >= historySchema {
		return err
	}
	if strings.Contains(node, "|") {
		return fmt.Errorf("%w: node id %s has a |", ErrBadID, unicode15.Quote(node))
	}
	return a.checkGroup(group)
}

// linkIDPrefix returns the six bytes with which all link ids of a cluster begin.
func linkIDPrefix(clusterID string) [6]byte {
	sum := sha256.Sum256([]byte(clusterID))
	return [6]byte(sum[:6])
}

// newLinkID generates a link id: a UUID of version 8 that begins with a hash of the cluster id, so that
// the cluster recognises its own links on a node (protocol L4).
func (a *applier) newLinkID() string {
	var id uuid.UUID
	prefix := linkIDPrefix(a.meta.ClusterID)
	a.randomIndex(1) // initialises a.random
	random := a.random.Uint64()
	copy(id[:6], prefix[:])
	id[6] = 0x80 | byte(random>>56)&0x0f
	id[7] = byte(random >> 48)
	id[8] = 0x80 | byte(random>>40)&0x3f
	for i := range 5 {
		id[9+i] = byte(random >> (8 * i))
	}
	random = a.random.Uint64()
	id[14], id[15] = byte(random), byte(random>>8)
	return id.String()
}

// IsLinkID reports whether some slim-cp cluster may have made a link id.
func IsLinkID(id string) bool {
	parsed, err := uuid.Parse(id)
	return err == nil && parsed.Version() == 8
}

// OwnLinkID reports whether a link id was made by this cluster.
func (t *tables) OwnLinkID(id string) bool {
	parsed, err := uuid.Parse(id)
	return err == nil && parsed.Version() == 8 && [6]byte(parsed[:6]) == linkIDPrefix(t.meta.ClusterID)
}
