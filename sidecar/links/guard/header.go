package guard

import (
	"bytes"
	"errors"
	"fmt"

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

var errHeader = errors.New("a header that is malformed, or has a field twice")

// header has the fields of a message by which a node routes it. It aliases the bytes from which it was read.
type header struct {
	kind messages.Kind

	source, destination messages.Name
	// bypassesRoutes is true if the message selects one of the node's connections directly.
	bypassesRoutes bool

	// linkID and connectionType are set for a Link message. The type of a link between groups is 0.
	linkID         string
	connectionType uint64
}

// readHeader decodes the first field of a message's body.
func readHeader(kind messages.Kind, encoded []byte) (header, error) {
	h, ok := header{kind: kind}, true
	switch kind {
	case acknowledgement:
	case link:
		var negotiation messages.Negotiation
		negotiation, ok = messages.ReadNegotiation(encoded)
		h.linkID, h.connectionType = negotiation.LinkID, negotiation.ConnectionType
	default:
		routing, isWhole := messages.ReadRouting(encoded)
		source, hasSource := routing.Source.Decode()
		destination, hasDestination := routing.Destination.Decode()
		h.source, h.destination, h.bypassesRoutes = source, destination, routing.BypassesRoutes
		ok = isWhole && hasSource && hasDestination
	}
	if !ok {
		return header{}, errHeader
	}
	return h, nil
}

// textsMatchHashes reports whether a name's texts, which applications and the control plane use,
// match its hashes.
func textsMatchHashes(n *messages.Name) bool {
	for i, text := range n.Texts {
		if fsm.HashComponent(string(text)) != n.Hashes[i] {
			return false
		}
	}
	return true
}

// ruleIndependentViolation returns why the message is invalid under any rules, such as a forged name,
// or the constant allowed if it is not.
func (h *header) ruleIndependentViolation() reason {
	// An unsubscription may lack the texts, since the sending node may have only the name's hashes.
	isForged := func(n *messages.Name) bool { return (n.HasTexts || h.kind != unsubscribe) && !textsMatchHashes(n) }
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
		return h.source.Hashes
	}
	return h.destination.Hashes
}

// describe describes the message for an operator. The tenant has chosen the texts, so they are truncated
// and quoted.
func (h *header) describe() string {
	quoted := func(n messages.Name) string { return fmt.Sprintf("%.100q", bytes.Join(n.Texts[:], []byte("/"))) }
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
