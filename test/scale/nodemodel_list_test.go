//go:build e2e

package scale_test

import (
	"maps"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/brief"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// routeList is what a sidecar leaves of its node's list (protocol H7).
type routeList struct {
	entries []*controllerpb.RouteEntry
	sums    *slimcppb.RouteSums
}

// list answers a request that has arrived at some time, and returns when the node is done with it.
func (n *nodeModel) list(asked *slimcppb.SumRoutes, arrived time.Time) (list routeList, done time.Time) {
	own := n.simulated.Table()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.begin(arrived)
	n.busyUntil = n.busyUntil.Add(time.Duration(n.tableSize) * listTime)

	for _, entry := range own {
		list.entries = append(list.entries, listEntry(entry))
	}
	excepted := map[string]bool{}
	for _, name := range asked.GetDigest().GetNames() {
		excepted[string(name)] = true
	}
	for number, name := range n.catalog.names {
		if n.hasRoute(number) && (asked.GetDigest() == nil || excepted[string(name.encoded)]) {
			list.entries = append(list.entries, listEntry(simulator.TableEntry{Name: name.wire, Connections: n.connectionsOf(number)}))
		}
	}
	list.sums = &slimcppb.RouteSums{Digest: n.digest(asked.GetDigest()), Peers: n.peerSums(asked.GetPeerSeed(), own)}
	return list, n.busyUntil
}

// connectionsOf needs n.mu, as do digest and peerSums.
func (n *nodeModel) connectionsOf(name int) (connections []simulator.Connection) {
	for _, link := range n.links {
		if link.routes[name] {
			connections = append(connections, link.Connection)
		}
	}
	return connections
}

func (n *nodeModel) digest(asked *slimcppb.DigestRequest) *slimcppb.Digest {
	if asked == nil {
		return nil
	}
	sums := map[uint64]uint64{}
	for _, link := range n.links {
		for _, name := range link.names() {
			sums[link.ID] += brief.HashRoute(brief.HashName(asked.GetSeed(), n.catalog.names[name].encoded), link.LinkID)
		}
	}
	digest := &slimcppb.Digest{Connections: slices.Sorted(maps.Keys(sums))}
	for _, connection := range digest.Connections {
		digest.Sums = append(digest.Sums, sums[connection])
	}
	return digest
}

// peerSums are those of a node without peers.
func (n *nodeModel) peerSums(seed uint64, own []simulator.TableEntry) *slimcppb.PeerSums {
	if seed == 0 {
		return nil
	}
	sums := &slimcppb.PeerSums{}
	for _, entry := range own {
		sums.Offered += brief.HashName(seed, mustEncode(entry.Name))
	}
	for number, name := range n.catalog.names {
		if n.hasRoute(number) {
			sums.Offered += brief.HashName(seed, name.encoded)
		}
	}
	return sums
}

func listEntry(entry simulator.TableEntry) *controllerpb.RouteEntry {
	listed := &controllerpb.RouteEntry{Name: entry.Name}
	for _, c := range entry.Connections {
		listed.Connections = append(listed.Connections, &controllerpb.ConnectionEntry{
			Id: c.ID, ConnectionType: c.Type, Direction: c.Direction, LinkId: &c.LinkID, PeerNodeId: &c.Peer,
			ConfigData: push.BriefConfig(c.Config),
		})
	}
	return listed
}
