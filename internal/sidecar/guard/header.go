package guard

import (
	"bytes"
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sidecar/messages"
)

// These are the kinds of a message.
const (
	subscribe       = messages.Subscribe
	unsubscribe     = messages.Unsubscribe
	publish         = messages.Publish
	link            = messages.Link
	acknowledgement = messages.Acknowledgement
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
	f := messages.FieldsOf(encoded)
	for f.Next() {
		switch {
		case kind == link && f.Number == fieldLinkID:
			h.linkID = string(f.Bytes())
		case kind == link && f.Number == fieldConnectionType:
			h.connectionType = f.Varint()
		case kind == link:
		case f.Number == fieldSource:
			f.Require(h.source.read(f.Bytes()))
		case f.Number == fieldDestination:
			f.Require(h.destination.read(f.Bytes()))
		case f.Number == fieldRecvFrom, f.Number == fieldForwardTo:
			_, h.steers = f.Varint(), true
		}
	}
	needsNames := kind != link && kind != acknowledgement
	hasNames := f.Has(fieldSource) && f.Has(fieldDestination)
	if f.Failed() || needsNames && !hasNames {
		return errHeader
	}
	return nil
}

func (n *name) read(encoded []byte) (ok bool) {
	f := messages.FieldsOf(encoded)
	for f.Next() {
		if f.Number != fieldHashes && f.Number != fieldTexts {
			continue
		}
		parts := messages.FieldsOf(f.Bytes())
		for parts.Next() {
			switch i := int(parts.Number) - 1; {
			case i >= len(n.hashes): // No rule looks at the instance id.
			case f.Number == fieldHashes:
				n.hashes[i] = parts.Varint()
			default:
				n.texts[i] = parts.Bytes()
			}
		}
		f.Require(!parts.Failed())
	}
	n.hasTexts = f.Has(fieldTexts)
	return !f.Failed() && f.Has(fieldHashes)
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
