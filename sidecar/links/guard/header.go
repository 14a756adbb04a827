package guard

import (
	"bytes"
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/sidecar/links/messages"
)

// These are the kinds of a SLIM data-plane message.
const (
	subscribe       = messages.Subscribe
	unsubscribe     = messages.Unsubscribe
	publish         = messages.Publish
	link            = messages.Link
	acknowledgement = messages.Acknowledgement
)

// These are the protobuf field numbers that the guard reads, in SLIMHeader, Name and LinkNegotiationPayload.
const (
	fieldSource, fieldDestination, fieldRecvFrom, fieldForwardTo = 1, 2, 7, 8
	fieldHashes, fieldTexts                                      = 1, 2
	fieldLinkID, fieldConnectionType                             = 1, 5
)

var errHeader = errors.New("a header that is malformed, or has a field twice")

// header has the fields of a message by which a node routes it. It aliases the bytes from which it was read.
type header struct {
	kind protowire.Number

	source, destination name
	// bypassesRoutes is true if the message sets recv_from or forward_to. These fields select one of
	// the node's connections directly, so the node ignores its routes.
	bypassesRoutes bool

	// linkID and connectionType are set for a Link message. The type of a link between groups is 0.
	linkID         string
	connectionType uint64
}

type name struct {
	hashes   NameHashes
	texts    [3][]byte
	hasTexts bool
}

// read decodes the header from the first field of a message's body.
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
			f.FailUnless(h.source.read(f.Bytes()))
		case f.Number == fieldDestination:
			f.FailUnless(h.destination.read(f.Bytes()))
		case f.Number == fieldRecvFrom, f.Number == fieldForwardTo:
			_, h.bypassesRoutes = f.Varint(), true
		}
	}
	needsNames := kind != link && kind != acknowledgement
	hasNames := f.WasRead(fieldSource) && f.WasRead(fieldDestination)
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
			case i >= len(n.hashes): // No rule depends on the instance id.
			case f.Number == fieldHashes:
				n.hashes[i] = parts.Varint()
			default:
				n.texts[i] = parts.Bytes()
			}
		}
		f.FailUnless(!parts.Failed())
	}
	n.hasTexts = f.WasRead(fieldTexts)
	return !f.Failed() && f.WasRead(fieldHashes)
}

// textsMatchHashes reports whether the name's texts, which applications and the control plane use,
// match its hashes.
func (n *name) textsMatchHashes() bool {
	for i, text := range n.texts {
		if fsm.HashComponent(string(text)) != n.hashes[i] {
			return false
		}
	}
	return true
}

// ruleIndependentViolation returns why the message is invalid under any rules, such as a forged name,
// or the constant allowed if it is not.
func (h *header) ruleIndependentViolation() reason {
	// An unsubscription may lack the texts, since the sending node may have only the name's hashes.
	isForged := func(n *name) bool { return (n.hasTexts || h.kind != unsubscribe) && !n.textsMatchHashes() }
	switch {
	case h.kind == link && h.connectionType != 0:
		return noLink
	case h.kind == link, h.kind == acknowledgement:
		return allowed
	case h.bypassesRoutes:
		return steering
	case isForged(&h.source), isForged(&h.destination):
		return falseName
	}
	return allowed
}

// nameAtFault returns the name, source or destination, that has caused a refusal.
func (h *header) nameAtFault(why reason) NameHashes {
	if why == foreignSource {
		return h.source.hashes
	}
	return h.destination.hashes
}

// describe describes the message for an operator. The tenant has chosen the texts, so they are truncated
// and quoted.
func (h *header) describe() string {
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
