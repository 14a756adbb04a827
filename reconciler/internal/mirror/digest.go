package mirror

import (
	"maps"
	"math/rand/v2"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/brief"
)

// TakesDigest reports whether a digest is likely to save the reading of the node's routes.
func (m *Mirror) TakesDigest() bool { return !m.Mismatched && m.RouteCount() > 0 }

// DigestRequest returns the request for a digest in place of the node's routes (protocol
// C15), nil if there is nothing to compare it with. Each has a new seed, so that two lists
// do not collide twice.
func (m *Mirror) DigestRequest() *slimcppb.DigestRequest {
	if !m.TakesDigest() {
		return nil
	}
	return &slimcppb.DigestRequest{Seed: rand.Uint64(), Names: m.UnconfirmedNames()}
}

// Matches reports whether a digest is that of the mirror's routes and of those that came
// with it.
func (m *Mirror) Matches(fresh map[string]*Link, digest *slimcppb.Digest, seed uint64) bool {
	for id, link := range fresh {
		sum, routed := brief.Sum(digest, link.Number)
		if link.Duplicate || routed && sum == 0 {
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

// Complete moves the routes for which a matching digest stands from the mirror to the fresh
// links.
func (m *Mirror) Complete(fresh map[string]*Link, digest *slimcppb.Digest) {
	for id, link := range fresh {
		_, routed := brief.Sum(digest, link.Number)
		if before, ok := m.links[id]; ok && routed {
			maps.Copy(before.Routes, link.Routes)
			link.Routes, before.Routes = before.Routes, nil
		}
	}
}
