package sidecar

import (
	"slices"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/budget"
	"github.com/slim-cp/slim-cp/internal/sidecar/note"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/brief"
)

// A node lists every name of the fleet, with up to a kilobyte for each. The leader mostly compares
// sums, so the sidecar makes them before the list leaves the site (protocol H7).

const (
	// maxSummedLists bounds the requests that the node has not answered. A leader has two open at a
	// time, so the oldest of so many has long timed out.
	maxSummedLists = 16
	// signOfLifeAfter is when a chunk is passed on even if nothing is left of it. A replica takes a
	// node for silent that says nothing about a request for 10 s (protocol C9).
	signOfLifeAfter = time.Second
)

// incoming is a message of the node that is about to be decoded.
type incoming struct {
	*message
	node *node
}

var _ budget.Trimmer = incoming{}

// Trim takes out of a chunk what the sums stand for, so that it is never decoded.
func (m incoming) Trim(encoded []byte) []byte {
	chunk, ok := brief.Open(encoded)
	if !ok {
		return encoded
	}
	m.node.ledger.ReadChunk(chunk)
	if up := m.node.uplink.Load(); up != nil {
		if list := up.summed.find(chunk.RequestID); list != nil {
			return list.reader.Trim(chunk)
		}
	}
	return encoded
}

// summedLists are the route lists that are being summed for one stream to a replica, the oldest first.
// They have their own lock, since that of the uplink is held while the replica does not read.
type summedLists struct {
	mu   sync.Mutex
	open []*summedList
}

// summedList is changed only by the reader of the node's stream.
type summedList struct {
	requestID string
	reader    *brief.Reader
	passedAt  time.Time
}

// expect must be called before the node gets the request.
func (s *summedLists) expect(requestID string, asked *slimcppb.SumRoutes) {
	reader := brief.NewReader(nil, asked.GetDigest())
	reader.SumPeers(asked.GetPeerSeed())
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.open) == maxSummedLists {
		s.open = slices.Delete(s.open, 0, 1)
	}
	s.open = append(s.open, &summedList{requestID: requestID, reader: reader, passedAt: time.Now()})
}

func (s *summedLists) find(requestID string) *summedList {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, list := range s.open {
		if list.requestID == requestID {
			return list
		}
	}
	return nil
}

func (s *summedLists) forget(list *summedList) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open = slices.DeleteFunc(s.open, func(other *summedList) bool { return other == list })
}

// shorten finishes a decoded chunk, and reports whether it is worth sending. The last one gets the sums.
func (s *summedLists) shorten(chunk *controllerpb.RouteListResponse) (send bool) {
	list := s.find(chunk.GetOriginalMessageId())
	if list == nil {
		return true
	}
	chunk.Entries = brief.Routes(chunk.GetEntries())
	switch {
	case chunk.GetDone():
		s.forget(list)
		sums := &slimcppb.RouteSums{Digest: list.reader.Digest(), Peers: list.reader.PeerSums()}
		note.Attach(chunk, &slimcppb.SidecarNote{RouteSums: sums})
	case len(chunk.GetEntries()) == 0 && time.Since(list.passedAt) < signOfLifeAfter:
		return false
	}
	list.passedAt = time.Now()
	return true
}
