package brief

import (
	"bytes"

	"google.golang.org/protobuf/encoding/protowire"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// maxChunkBytes bounds a message that is trimmed, since trimming copies it. Nodes put 100 entries
	// into a chunk, and a command has 3 MiB at most.
	maxChunkBytes = 4 << 20

	remote = uint64(controllerpb.ConnectionType_CONNECTION_TYPE_REMOTE)
	peer   = uint64(controllerpb.ConnectionType_CONNECTION_TYPE_PEER)
)

// Chunk is one encoded message of a node's answer: an acknowledgement, or a part of a list.
type Chunk struct {
	RequestID string

	encoded []byte
	tag     uint64 // the protobuf tag of the payload, which identifies the kind of answer
	body    []byte // the payload after the request id
}

// Open parses an encoded ControlMessage as a part of a node's answer. It returns false for other
// messages, for one over maxChunkBytes, and for one that repeats the payload or its request id, since
// the decoder would use the later one.
func Open(encoded []byte) (Chunk, bool) {
	message, ok := payloadOf(encoded)
	if !ok {
		return Chunk{}, false
	}
	payload := fieldIter{message: message.value()}
	if message.tag != routeListTag && message.tag != connectionListTag && message.tag != ackTag || !payload.nextHasTag(requestIDTag) {
		return Chunk{}, false
	}
	chunk := Chunk{string(payload.value()), encoded, message.tag, payload.message[payload.end:]}
	for payload.next() {
		if payload.tag == requestIDTag {
			return Chunk{}, false
		}
	}
	return chunk, payload.done()
}

// payloadOf returns an iterator at the payload of a ControlMessage. It returns false for a message over
// maxChunkBytes, and if there is more than an id before the payload, or anything after it.
func payloadOf(encoded []byte) (fieldIter, bool) {
	message := fieldIter{message: encoded}
	ok := len(encoded) <= maxChunkBytes && message.next() && (message.tag != messageIDTag || message.next()) && message.done()
	return message, ok
}

// encodeWithBody encodes the chunk with another body.
func (c Chunk) encodeWithBody(body []byte) []byte {
	payload := protowire.AppendString([]byte{byte(requestIDTag)}, c.RequestID)
	return protowire.AppendBytes(protowire.AppendVarint(nil, c.tag), append(payload, body...))
}

// Reader shortens the answer to one request. It is not safe for concurrent use.
type Reader struct {
	// Entries counts the entries that were removed from a list.
	Entries int
	// AllRoutesDone is true if the node has acknowledged each route of the command as successful.
	AllRoutesDone bool

	command   []byte // the encoded command; nil for a full state, which may be large
	fullState bool
	digest    *routeDigest // nil: routes over links stay in the list
	peers     peerChecksums
	// lastEncoded and lastConnection cache the latest parsed ConnectionEntry, since a list repeats a
	// few connections for all its names.
	lastEncoded    []byte
	lastConnection connection
}

// NewReader returns a reader for the answer to an encoded command, or for a list. Each
// argument may be nil.
func NewReader(command []byte, request *slimcppb.DigestRequest) *Reader {
	if isFullState(command) {
		return &Reader{fullState: true}
	}
	return &Reader{command: command, digest: newDigest(request)}
}

// isFullState reports whether an encoded command has Reconcile set. It reads only the fields ahead of
// the routes, where the leader puts that flag.
func isFullState(command []byte) bool {
	for f := (fieldIter{message: command}); f.next() && f.tag != setTag && f.tag != deleteTag; {
		if f.tag == reconcileTag {
			return f.varintValue == 1
		}
	}
	return false
}

func withoutRoutes(ack []byte) (kept []byte) {
	for f := (fieldIter{message: ack}); f.next(); {
		if f.tag != routeAckTag {
			kept = append(kept, f.encodedField()...)
		}
	}
	return kept
}

// Trim returns the shortened message to decode instead of a chunk. It retains no reference to the chunk's bytes.
func (r *Reader) Trim(chunk Chunk) []byte {
	if chunk.tag == ackTag {
		if r.fullState {
			return chunk.encodeWithBody(withoutRoutes(chunk.body))
		}
		if r.AllRoutesDone = allRoutesDone(r.command, chunk.body); r.AllRoutesDone {
			return chunk.encodeWithBody(nil)
		}
		return chunk.encoded
	}
	needed := r.digestRoute
	if chunk.tag == connectionListTag {
		needed = func(entry []byte) bool { return readConnection(entry).kind != peer }
	}
	var kept []byte
	list := fieldIter{message: chunk.body}
	for list.next() {
		if list.tag != entryTag || needed(list.value()) {
			kept = append(kept, list.encodedField()...)
		} else {
			r.Entries++
		}
	}
	r.lastEncoded, r.lastConnection = nil, connection{} // Clear the cache, which aliases the chunk's bytes.
	return chunk.encodeWithBody(kept)
}

// allRoutesDone reports whether an acknowledgement repeats exactly the routes of a command,
// in their order, each with success and nothing else.
func allRoutesDone(command, ack []byte) bool {
	routes, acks := fieldIter{message: command}, fieldIter{message: ack}
	for routes.next() {
		if routes.tag != setTag && routes.tag != deleteTag || !acks.nextHasTag(routeAckTag) {
			return false
		}
		status := fieldIter{message: acks.value()}
		if !status.nextHasTag(routeTag) || !bytes.Equal(status.value(), routes.value()) ||
			!status.nextHasTag(successTag) || status.varintValue != 1 || !status.done() {
			return false
		}
	}
	return len(command) > 0 && routes.done() && acks.done()
}

// digestRoute adds an encoded RouteEntry to the checksums, and reports whether the leader needs the
// entry itself. A route that cannot be summed stays in the list. The leader then finds that the
// checksum differs, and reads the list in full.
func (r *Reader) digestRoute(encoded []byte) (needed bool) {
	entry := fieldIter{message: encoded}
	if !entry.nextHasTag(nameTag) {
		return true
	}
	var name uint64
	if r.digest != nil { // Hash the name once for all its connections, since a node controls its length and their number.
		name, needed = hash(r.digest.seed, entry.value()), r.digest.keptNames[string(entry.value())]
	}
	forPeers, offered := hash(r.peers.seed, entry.value()), false
	for entry.next() {
		if entry.tag != connectionTag {
			r.digest.invalidate()
			return true
		}
		over := r.parseConnection(entry.value())
		if over.kind != peer && !offered {
			offered = true
			r.peers.offeredSum += forPeers
		}
		switch {
		case over.kind == peer:
			r.peers.addPeerRoute(forPeers, over.peerID)
		case over.kind == remote && !over.hasUnknownField && r.digest != nil:
			needed = !r.digest.add(name, over) || needed
		default:
			needed = true
		}
	}
	return needed || !entry.done()
}

// parseConnection parses a ConnectionEntry, or returns the cached result if it equals the previous one.
func (r *Reader) parseConnection(encoded []byte) *connection {
	if !bytes.Equal(encoded, r.lastEncoded) {
		r.lastEncoded, r.lastConnection = encoded, readConnection(encoded)
	}
	return &r.lastConnection
}

// connection has the fields of a ConnectionEntry that the Reader needs.
type connection struct {
	id, kind        uint64
	linkID, peerID  []byte
	hasUnknownField bool // true if the entry has a field that this version does not know, or is malformed
}

func readConnection(encoded []byte) (c connection) {
	entry := fieldIter{message: encoded}
	for entry.next() {
		switch entry.tag {
		case numberTag:
			c.id = entry.varintValue
		case typeTag:
			c.kind = entry.varintValue
		case linkIDTag:
			c.linkID = entry.value()
		case peerTag:
			c.peerID = entry.value()
		case configTag, directionTag:
		default:
			c.hasUnknownField = true
		}
	}
	if !entry.done() {
		return connection{hasUnknownField: true}
	}
	return c
}
