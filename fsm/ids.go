package fsm

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/google/uuid"

	"github.com/slim-cp/slim-cp/internal/unicode15"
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

// CheckNodeID says what is wrong with the ids that a node registers with
// (protocol A8). Refused is what the form of a full id needs, or what no line of a
// log or list can show: "*" is the source of a template, and "/" ends a group.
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

// CheckGroup says what is wrong with the name of a group (protocol A8). The empty
// one, that of nodes without a group, is none.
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

// checkGroup also refuses what was refused before schema 2: white space, colons and
// bars.
func (a *applier) checkGroup(group string) error {
	if err := checkGroup(group); err != nil || a.meta.ActiveSchema >= HistorySchema {
		return err
	}
	for _, r := range group {
		if unicode15.IsSpace(r) || r == ':' || r == '|' {
			return fmt.Errorf("%w: group %s has %+q, which is not accepted", ErrBadID, unicode15.Quote(group), r)
		}
	}
	return nil
}

// checkNodeID also refuses what was refused before schema 2.
func (a *applier) checkNodeID(group, node string) error {
	if err := CheckNodeID(group, node); err != nil || a.meta.ActiveSchema >= HistorySchema {
		return err
	}
	if strings.Contains(node, "|") {
		return fmt.Errorf("%w: node id %s has a |", ErrBadID, unicode15.Quote(node))
	}
	return a.checkGroup(group)
}

// clusterMark is what the link ids of one cluster have in common.
func clusterMark(clusterID string) [6]byte {
	sum := sha256.Sum256([]byte(clusterID))
	return [6]byte(sum[:6])
}

// newLinkID draws a link id: a UUID of version 8 that begins with a hash of the
// cluster id, so that we know our own links on a node (protocol L4).
func (a *applier) newLinkID() string {
	var id uuid.UUID
	mark := clusterMark(a.meta.ClusterID)
	a.pick(1) // makes the generator
	random := a.random.Uint64()
	copy(id[:6], mark[:])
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
	return err == nil && parsed.Version() == 8 && [6]byte(parsed[:6]) == clusterMark(t.meta.ClusterID)
}
