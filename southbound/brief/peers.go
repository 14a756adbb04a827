package brief

import slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"

// peerSums sums the names of one list by where they lead. If all is well, what a node has heard
// from a peer has the sum that this peer offers.
type peerSums struct {
	seed    uint64 // 0: no sums were asked for
	offered uint64
	heard   map[uint64]uint64 // by PeerKey
}

// PeerKey returns what stands for a peer's own id in PeerSums. A node chooses that id's length.
func PeerKey(seed uint64, peerID string) uint64 { return hashString(seed, peerID) }

// SumPeers makes the reader keep PeerSums with a seed, unless that is 0.
func (r *Reader) SumPeers(seed uint64) { r.peers = peerSums{seed: seed, heard: map[uint64]uint64{}} }

// PeerSums returns the sums of all chunks, nil if none were asked for. They leave out what the
// reader does not understand, so a difference is only a reason to read the list in full.
func (r *Reader) PeerSums() *slimcppb.PeerSums {
	if r.peers.seed == 0 {
		return nil
	}
	return &slimcppb.PeerSums{Offered: r.peers.offered, Heard: r.peers.heard}
}

func (s *peerSums) hear(name uint64, peerID []byte) {
	if s.seed != 0 && len(s.heard) < maxConnections {
		s.heard[hash(s.seed, peerID)] += name
	}
}
