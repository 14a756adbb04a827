package reconciler

import (
	"maps"
	"math/rand/v2"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/brief"
)

// digestRequest returns the request for a digest in place of the node's routes (protocol
// C15), nil if there is nothing to compare it with. Each has a new seed, so that two lists
// do not collide twice.
func (m *mirror) digestRequest() *slimcppb.DigestRequest {
	if m.mismatched || m.routeCount() == 0 {
		return nil
	}
	request := &slimcppb.DigestRequest{Seed: rand.Uint64()}
	for name := range m.unconfirmed {
		request.Names = append(request.Names, []byte(name.Encoded()))
	}
	return request
}

// matches reports whether a digest is that of the mirror's routes and of those that came
// with it.
func (m *mirror) matches(fresh map[string]*heldLink, digest *slimcppb.Digest, seed uint64) bool {
	for id, held := range fresh {
		sum, routed := brief.Sum(digest, held.number)
		if held.duplicate || routed && sum == 0 {
			return false
		}
		if before, ok := m.links[id]; ok && routed {
			for name := range before.routes {
				if _, sent := held.routes[name]; !sent {
					sum -= brief.Hash(seed, name.Encoded(), id)
				}
			}
		}
		for name := range held.routes {
			sum -= brief.Hash(seed, name.Encoded(), id)
		}
		if sum != 0 {
			return false
		}
	}
	return true
}

// complete moves the routes for which a matching digest stands from the mirror to the fresh
// links.
func (m *mirror) complete(fresh map[string]*heldLink, digest *slimcppb.Digest) {
	for id, held := range fresh {
		_, routed := brief.Sum(digest, held.number)
		if before, ok := m.links[id]; ok && routed {
			maps.Copy(before.routes, held.routes)
			held.routes, before.routes = before.routes, nil
		}
	}
}
