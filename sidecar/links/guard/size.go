package guard

// A node closes a connection on which it receives a message of more than 4 MiB. It also re-encodes each
// message, which can enlarge it. So a message that the hub has accepted could end the link to the next
// node, which all tenants share.

// maxMessageBytes bounds a tenant's message. It leaves 1 KiB for what nodes add: some numbers, a MAC
// and a trace context. Package messages has a lower limit for session commands.
const maxMessageBytes = 4<<20 - 1<<10

// maxStoredBytes bounds what a tenant can make the node store: a link negotiation, and the name of a
// subscription. The node repeats these in its lists of connections and routes, and too long a list
// would end the hub's control stream.
const maxStoredBytes = 4 << 10

// isTooLarge reports whether a message exceeds a size limit. size is the length of the whole message, in bytes.
func (h *header) isTooLarge(size int64) bool {
	switch texts := h.destination.Texts; {
	case h.kind == link:
		return size > maxStoredBytes
	case h.kind == subscribe && len(texts[0])+len(texts[1])+len(texts[2]) > maxStoredBytes:
		return true
	}
	return size > maxMessageBytes
}
