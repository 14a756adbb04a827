package brief

import slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"

// peerChecksums has checksums of the names in one route list: one of the names that the node offers its
// peers, and for each peer one of the names that the node routes to it. In a healthy group, the latter
// equals the checksum of what that peer offers.
type peerChecksums struct {
	seed       uint64 // 0 if no checksums were requested
	offeredSum uint64
	sumByPeer  map[uint64]uint64 // by PeerKey
}

// PeerKey returns the hash by which PeerSums identifies a peer. It replaces the peer's id, which a node
// may list with any length.
func PeerKey(seed uint64, peerID string) uint64 { return hashString(seed, peerID) }

// SumPeers makes the reader compute PeerSums with a hash seed, unless that is 0.
func (r *Reader) SumPeers(seed uint64) {
	r.peers = peerChecksums{seed: seed, sumByPeer: map[uint64]uint64{}}
}

// PeerSums returns the peer checksums over all chunks, or nil if none were requested. They omit what
// the reader cannot parse, so a mismatch is only a reason to read the list in full.
func (r *Reader) PeerSums() *slimcppb.PeerSums {
	if r.peers.seed == 0 {
		return nil
	}
	return &slimcppb.PeerSums{Offered: r.peers.offeredSum, Heard: r.peers.sumByPeer}
}

func (s *peerChecksums) addPeerRoute(name uint64, peerID []byte) {
	if s.seed != 0 && len(s.sumByPeer) < maxConnections {
		s.sumByPeer[hash(s.seed, peerID)] += name
	}
}
