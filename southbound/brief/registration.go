package brief

import (
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
)

// Registration removes from an encoded registration the reported connections for whose link id wanted
// returns false. That saves decoding them: a node reports one for each peer, with its configuration.
// Connections without a link id stay, so that the decoder refuses a flood of empty ones. Other
// messages, long ones and malformed ones are returned as they are.
func Registration(encoded []byte, wanted func(linkID string) bool) []byte {
	message, ok := payloadOf(encoded)
	if !ok || message.tag != registrationTag {
		return encoded
	}
	// kept has the request's bytes up to the offset `from`, without the dropped connections. Nothing is
	// copied until a connection is dropped.
	var kept []byte
	request, from := fieldIter{message: message.value()}, 0
	for request.next() {
		if request.tag != reportedTag {
			continue
		}
		if reported := readConnection(request.value()); !reported.hasUnknownField && len(reported.linkID) > 0 && !wanted(string(reported.linkID)) {
			kept, from = append(kept, request.message[from:request.start]...), request.end
		}
	}
	if from == 0 || !request.done() {
		return encoded
	}
	rest := request.message[from:]
	head := protowire.AppendVarint(nil, registrationTag)
	head = protowire.AppendVarint(head, uint64(len(kept)+len(rest)))
	return slices.Concat(encoded[:message.start], head, kept, rest)
}
