package guard

import (
	"bytes"

	"github.com/slim-cp/slim-cp/sidecar/links/messages"
)

// namePair caches the encoded source and destination of the last allowed publication. Messages come in
// runs between the same two names, and a verdict depends only on these and on the policy. The zero
// value matches nothing.
type namePair struct{ source, destination []byte }

// maxPairBytes bounds the two encoded names that a connection caches.
const maxPairBytes = 1 << 10

// readNamePair returns the source and destination from an encoded message header, without decoding
// them. ok is false if the header has anything else that could affect whether the message is allowed.
func readNamePair(encoded []byte) (pair namePair, ok bool) {
	routing, ok := messages.ReadRouting(encoded)
	return namePair{routing.Source, routing.Destination}, ok && !routing.BypassesRoutes
}

func (l *namePair) matches(encoded []byte) bool {
	pair, ok := readNamePair(encoded)
	return ok && bytes.Equal(pair.source, l.source) && bytes.Equal(pair.destination, l.destination)
}

func (l *namePair) store(encoded []byte) {
	if pair, ok := readNamePair(encoded); ok && len(pair.source)+len(pair.destination) <= maxPairBytes {
		l.source, l.destination = append(l.source[:0], pair.source...), append(l.destination[:0], pair.destination...)
	}
}
