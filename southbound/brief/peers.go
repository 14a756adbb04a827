package brief

import slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"

// peerSums sums the names of one list by where they lead. If all is well, what a node has heard
// from a peer has the sum that this peer offers. A nil peerSums does nothing.
type peerSums struct {
	seed    uint64
	offered uint64
	heard   map[uint64]uint64 // by PeerKey
}

// PeerKey returns what stands for a peer's own id in PeerSums. A node chooses that id's length.
func PeerKey(seed uint64, peerID string) uint64 { return hashString(seed, peerID) }

// SumPeers makes the reader keep PeerSums with a seed, unless that is 0.
func (r *Reader) SumPeers(seed uint64) {
	if seed != 0 {
		r.peers = &peerSums{seed: seed, heard: map[uint64]uint64{}}
	}
}

// PeerSums returns the sums of all chunks, nil if none were asked for. They leave out what the
// reader does not understand, so a difference is only a reason to read the list in full.
func (r *Reader) PeerSums() *slimcppb.PeerSums {
	if r.peers == nil {
		return nil
	}
	return &slimcppb.PeerSums{Offered: r.peers.offered, Heard: r.peers.heard}
}

func (s *peerSums) hash(encodedName []byte) uint64 {
	if s == nil {
		return 0
	}
	return hash(s.seed, encodedName)
}

func (s *peerSums) offer(name uint64) {
	if s != nil {
		s.offered += name
	}
}

func (s *peerSums) hear(name uint64, peerID []byte) {
	if s != nil && len(s.heard) < maxConnections {
		s.heard[hash(s.seed, peerID)] += name
	}
}
