package sidecar

import (
	"slices"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/internal/network/budget"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/brief"
	"github.com/slim-cp/slim-cp/southbound/note"
)

// A node's route list has every name of the fleet, with up to a kilobyte for each. The leader mostly
// compares checksums, so the sidecar computes them before the list leaves the site (protocol H7).

const (
	// maxSummedLists bounds the unanswered route list requests that the sidecar tracks. A leader has
	// only two pending at a time, so at this limit the oldest has long timed out and is dropped.
	maxSummedLists = 16
	// emptyChunkInterval is the time after which a chunk of a route list is forwarded even if it is
	// empty. A replica considers a node silent if a request gets no response for 10 s (protocol C9).
	emptyChunkInterval = time.Second
)

// incomingMessage is a message from the node that is about to be decoded.
type incomingMessage struct {
	*message
	node *node
}

var _ budget.Trimmer = incomingMessage{}

// Trim removes from an encoded route list chunk the entries that checksums replace, so that they are
// never decoded.
func (m incomingMessage) Trim(encoded []byte) []byte {
	chunk, ok := brief.Open(encoded)
	if !ok {
		return encoded
	}
	m.node.ledger.ReadRouteListChunk(chunk)
	if up := m.node.currentUplink.Load(); up != nil {
		if list := up.listSummer.find(chunk.RequestID); list != nil {
			return list.reader.Trim(chunk)
		}
	}
	return encoded
}

// routeListSummer computes the checksums of the route lists that are requested for one stream to a
// replica; the oldest request is first. It has its own lock, since the uplink's lock is held while the
// replica does not read.
type routeListSummer struct {
	mu      sync.Mutex
	pending []*summedRouteList
}

// summedRouteList is one route list whose checksums are being computed. Only the node's readLoop changes it.
type summedRouteList struct {
	requestID       string
	reader          *brief.Reader
	lastChunkSentAt time.Time
}

// expect registers a request whose route list is to be replaced by checksums. Call it before the node
// gets the request.
func (s *routeListSummer) expect(requestID string, requested *slimcppb.SumRoutes) {
	reader := brief.NewReader(nil, requested.GetDigest())
	reader.SumPeers(requested.GetPeerSeed())
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.pending) == maxSummedLists {
		s.pending = slices.Delete(s.pending, 0, 1)
	}
	s.pending = append(s.pending, &summedRouteList{requestID: requestID, reader: reader, lastChunkSentAt: time.Now()})
}

func (s *routeListSummer) find(requestID string) *summedRouteList {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, list := range s.pending {
		if list.requestID == requestID {
			return list
		}
	}
	return nil
}

func (s *routeListSummer) forget(list *summedRouteList) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pending = slices.DeleteFunc(s.pending, func(other *summedRouteList) bool { return other == list })
}

// shorten trims a decoded chunk of a route list, and reports whether it is worth sending. It attaches
// the checksums to the last chunk.
func (s *routeListSummer) shorten(chunk *controllerpb.RouteListResponse) (send bool) {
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
	case len(chunk.GetEntries()) == 0 && time.Since(list.lastChunkSentAt) < emptyChunkInterval:
		return false
	}
	list.lastChunkSentAt = time.Now()
	return true
}
