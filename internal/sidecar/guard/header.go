package guard

import (
	"bytes"
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/slim-cp/slim-cp/fsm"
)

// These are the fields of SLIM's Message. All but metadata are kinds, of which the last one counts.
const (
	subscribe protowire.Number = 1 + iota
	unsubscribe
	publish
	metadata
	link
	acknowledgement
)

// These are the fields that a verdict needs, of SLIMHeader, of Name and of LinkNegotiationPayload.
const (
	fieldSource, fieldDestination, fieldRecvFrom, fieldForwardTo = 1, 2, 7, 8
	fieldHashes, fieldTexts                                      = 1, 2
	fieldLinkID, fieldConnectionType                             = 1, 5
)

var errHeader = errors.New("a header that is malformed, or has a field twice")

// header is what a node decides by. It points into the bytes from which it was read.
type header struct {
	kind protowire.Number

	source, destination name
	// steers says that the message names a connection of the node, which then ignores its routes.
	steers bool

	// These are of a Link. The type of a link between groups is 0.
	linkID         string
	connectionType uint64
}

type name struct {
	hashes   Hashes
	texts    [3][]byte
	hasTexts bool
}

// read takes the first field of a message's body.
func (h *header) read(kind protowire.Number, encoded []byte) error {
	*h = header{kind: kind}
	f := fields{rest: encoded}
	for f.next() {
		switch {
		case kind == link && f.number == fieldLinkID:
			h.linkID = string(f.bytes())
		case kind == link && f.number == fieldConnectionType:
			h.connectionType = f.varint()
		case kind == link:
		case f.number == fieldSource:
			f.require(h.source.read(f.bytes()))
		case f.number == fieldDestination:
			f.require(h.destination.read(f.bytes()))
		case f.number == fieldRecvFrom, f.number == fieldForwardTo:
			_, h.steers = f.varint(), true
		}
	}
	needsNames := kind != link && kind != acknowledgement
	hasNames := f.has(fieldSource) && f.has(fieldDestination)
	if f.failed || needsNames && !hasNames {
		return errHeader
	}
	return nil
}

func (n *name) read(encoded []byte) (ok bool) {
	f := fields{rest: encoded}
	for f.next() {
		if f.number != fieldHashes && f.number != fieldTexts {
			continue
		}
		parts := fields{rest: f.bytes()}
		for parts.next() {
			switch i := int(parts.number) - 1; {
			case i >= len(n.hashes): // No rule looks at the instance id.
			case f.number == fieldHashes:
				n.hashes[i] = parts.varint()
			default:
				n.texts[i] = parts.bytes()
			}
		}
		f.require(!parts.failed)
	}
	n.hasTexts = f.has(fieldTexts)
	return !f.failed && f.has(fieldHashes)
}

// isTrue reports whether the texts, which applications and the control plane go by, are those of the hashes.
func (n *name) isTrue() bool {
	for i, text := range n.texts {
		if fsm.HashComponent(string(text)) != n.hashes[i] {
			return false
		}
	}
	return true
}

// flaw says what no rules would allow.
func (h *header) flaw() reason {
	// A node that withdraws a name from its table may know only the hashes.
	isFalse := func(n *name) bool { return (n.hasTexts || h.kind != unsubscribe) && !n.isTrue() }
	switch {
	case h.kind == link && h.connectionType != 0:
		return noLink
	case h.kind == link, h.kind == acknowledgement:
		return allowed
	case h.steers:
		return steering
	case isFalse(&h.source), isFalse(&h.destination):
		return falseName
	}
	return allowed
}

// nameAtFault returns the service that a rule would have to allow.
func (h *header) nameAtFault(why reason) Hashes {
	if why == foreignSource {
		return h.source.hashes
	}
	return h.destination.hashes
}

// example describes the message for an operator. The tenant has chosen the texts, so they are cut and quoted.
func (h *header) example() string {
	quoted := func(n name) string { return fmt.Sprintf("%.100q", bytes.Join(n.texts[:], []byte("/"))) }
	switch {
	case h.kind == link && h.connectionType != 0:
		return "an application or a peer"
	case h.kind == link:
		return fmt.Sprintf("the id %.64q", h.linkID)
	case h.kind == acknowledgement:
		return "an acknowledgement"
	case h.kind == publish:
		return "from " + quoted(h.source) + " to " + quoted(h.destination)
	}
	return "to " + quoted(h.destination)
}
