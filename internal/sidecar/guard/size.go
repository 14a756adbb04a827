package guard

// A node ends a connection that brings it more than 4 MiB in one message. It also encodes each message anew, so one
// that the hub has taken could end the link to the next node, which all tenants share.

// maxMessageBytes leaves room for what nodes add: some numbers, a MAC and the context of a trace. The scanner has a
// lower bound for commands.
const maxMessageBytes = 4<<20 - 1<<10

// maxKeptBytes bounds the negotiation of a link, and the name of a subscription. The node repeats the ids of each
// connection and the name for each route in its lists, and too long a list would end the hub's control stream.
const maxKeptBytes = 4 << 10

// isTooLarge takes the size of the whole message.
func (h *header) isTooLarge(size int64) bool {
	switch texts := h.destination.texts; {
	case h.kind == link:
		return size > maxKeptBytes
	case h.kind == subscribe && len(texts[0])+len(texts[1])+len(texts[2]) > maxKeptBytes:
		return true
	}
	return size > maxMessageBytes
}
