package mirror

import (
	"maps"
	"math/rand/v2"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/brief"
)

// CanUseDigest reports whether it is worth requesting a digest, a checksum of the node's routes for
// each link, instead of the routes themselves.
func (m *Mirror) CanUseDigest() bool { return !m.DigestMismatched && m.RouteCount() > 0 }

// DigestRequest returns the request for checksums (a digest) in place of the node's routes (protocol
// C15), or nil if the mirror has nothing to compare them with. Each request has a new seed, so that two
// different route lists do not collide twice.
func (m *Mirror) DigestRequest() *slimcppb.DigestRequest {
	if !m.CanUseDigest() {
		return nil
	}
	return &slimcppb.DigestRequest{Seed: rand.Uint64(), Names: m.EncodedUncertainNames()}
}

// MatchesDigest reports whether the checksums that a node's route list was reduced to match the
// mirror's routes, together with the routes that were still listed one by one, which are in fresh.
func (m *Mirror) MatchesDigest(fresh map[string]*Link, digest *slimcppb.Digest, seed uint64) bool {
	for id, link := range fresh {
		sum, routed := brief.Sum(digest, link.Number)
		if link.HasTwoConnections || routed && sum == 0 {
			return false
		}
		if before, ok := m.links[id]; ok && routed {
			for name := range before.Routes {
				if _, sent := link.Routes[name]; !sent {
					sum -= brief.Hash(seed, name.Encoded(), id)
				}
			}
		}
		for name := range link.Routes {
			sum -= brief.Hash(seed, name.Encoded(), id)
		}
		if sum != 0 {
			return false
		}
	}
	return true
}

// MoveRoutesTo moves the mirror's routes to the freshly listed links. The caller has verified by
// MatchesDigest that the node has these routes, although its list left them out.
func (m *Mirror) MoveRoutesTo(fresh map[string]*Link, digest *slimcppb.Digest) {
	for id, link := range fresh {
		_, routed := brief.Sum(digest, link.Number)
		if before, ok := m.links[id]; ok && routed {
			maps.Copy(before.Routes, link.Routes)
			link.Routes, before.Routes = before.Routes, nil
		}
	}
}
