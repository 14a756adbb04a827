package guard

import (
	"bytes"

	"github.com/slim-cp/slim-cp/internal/sidecar/messages"
)

// lastPair has the encoded names of the last publication that was allowed. Messages come in runs between the same
// two names, and a verdict depends only on these and on the policy. The zero value matches nothing.
type lastPair struct{ source, destination []byte }

// maxPairBytes bounds what a connection keeps.
const maxPairBytes = 1 << 10

// pairOf returns the encoded names of a header. It is false if anything else in it could change the verdict.
func pairOf(encoded []byte) (pair lastPair, ok bool) {
	f := messages.FieldsOf(encoded)
	for f.Next() {
		switch f.Number {
		case fieldSource:
			pair.source = f.Bytes()
		case fieldDestination:
			pair.destination = f.Bytes()
		case fieldRecvFrom, fieldForwardTo:
			return pair, false
		}
	}
	return pair, !f.Failed() && len(pair.source) > 0
}

func (l *lastPair) matches(encoded []byte) bool {
	pair, ok := pairOf(encoded)
	return ok && bytes.Equal(pair.source, l.source) && bytes.Equal(pair.destination, l.destination)
}

func (l *lastPair) keep(encoded []byte) {
	if pair, ok := pairOf(encoded); ok && len(pair.source)+len(pair.destination) <= maxPairBytes {
		l.source, l.destination = append(l.source[:0], pair.source...), append(l.destination[:0], pair.destination...)
	}
}
