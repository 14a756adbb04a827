package brief

import "google.golang.org/protobuf/encoding/protowire"

// Registration returns an encoded ControlMessage without the reported connections whose link
// id is not wanted. A node reports one for each peer, with its configuration. Connections
// without a link id stay, so that the decoder refuses a flood of empty ones. Other messages,
// long ones and malformed ones are returned as they are.
func Registration(encoded []byte, wanted func(linkID string) bool) []byte {
	message, ok := payloadOf(encoded)
	if !ok || message.tag != registrationTag {
		return encoded
	}
	var kept []byte
	request := fields{message: message.value()}
	for request.next() {
		if request.tag == reportedTag {
			reported := readConnection(request.value())
			if !reported.unknown && len(reported.linkID) > 0 && !wanted(string(reported.linkID)) {
				continue
			}
		}
		kept = append(kept, request.whole()...)
	}
	if !request.done() {
		return encoded
	}
	head := protowire.AppendVarint(encoded[:message.start:message.start], registrationTag) // copies
	return protowire.AppendBytes(head, kept)
}
