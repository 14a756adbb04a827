package messages

// Routing is a SLIMHeader: the fields by which a node routes a subscription or a publication. Its names
// alias the bytes from which it was read.
type Routing struct {
	Source, Destination EncodedName
	// TTL is lowered by 1 at each node that gets the message over a connection.
	TTL uint32
	// BypassesRoutes is true if the message sets recv_from or forward_to. These fields select one of
	// the node's connections directly, so the node ignores its routes.
	BypassesRoutes bool
}

// ReadRouting parses a SLIMHeader without decoding its names. ok is false if the header is malformed,
// lacks a name, or has a field twice that could steer the message.
//
// The guard ends a connection for such a header. So read a field that cannot steer with lastVarint, which
// never fails.
func ReadRouting(header []byte) (r Routing, ok bool) {
	f := fieldsOf(header)
	for f.next() {
		switch f.number {
		case fieldSource:
			r.Source = f.bytes()
		case fieldDestination:
			r.Destination = f.bytes()
		case fieldRecvFrom, fieldForwardTo:
			_, r.BypassesRoutes = f.varint(), true
		case fieldTTL:
			r.TTL = uint32(f.lastVarint())
		}
	}
	return r, !f.failed && len(r.Source) > 0 && len(r.Destination) > 0
}

// NamesAtStart returns the source and the destination of a publication of which only the beginning is
// known, without its gRPC prefix. The sender's token, which follows the names, may be cut off. ok is
// false for another kind of message, and if a name is incomplete.
func NamesAtStart(start []byte) (source, destination EncodedName, ok bool) {
	// A header that is cut off counts as malformed, but has the names that were read up to there.
	r, _ := ReadRouting(enter(enter(start, Publish), fieldHeader))
	return r.Source, r.Destination, len(r.Source) > 0 && len(r.Destination) > 0
}

// Negotiation is the header of a Link, the first message of a connection.
type Negotiation struct {
	LinkID string
	// ConnectionType is 0 for a link between groups.
	ConnectionType uint64
}

// ReadNegotiation parses a LinkNegotiationPayload. ok is false if it is malformed, or has a field twice.
func ReadNegotiation(header []byte) (n Negotiation, ok bool) {
	f := fieldsOf(header)
	for f.next() {
		switch f.number {
		case fieldLinkID:
			n.LinkID = string(f.bytes())
		case fieldConnectionType:
			n.ConnectionType = f.varint()
		}
	}
	return n, !f.failed
}
