package ledger

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/internal/pin"
	"github.com/slim-cp/slim-cp/internal/sidecar/note"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/brief"
)

// A table that would pass one of these bounds is given up, and the node's lists are read as without a ledger.
const (
	maxRoutes      = 1 << 20 // Each takes about 20 bytes.
	maxLinks       = 1 << 14
	maxLinkIDBytes = 256
	// maxToldBytes bounds the routes that one answer tells.
	maxToldBytes = note.MaxListBytes - 8*maxToldPins - 1<<10
)

// routeTable has the routes over links. It keeps the hash of each name, which is all that a sum needs.
type routeTable struct {
	seed  uint64
	links map[string]map[uint64]struct{}
	count int
	// connections has the number of each link's connection, as far as a list has shown it.
	connections map[string]uint64
}

// route has an encoded name.
type route struct{ name, linkID string }

// command is what must be known of one to understand its acknowledgement.
type command struct {
	fullState  bool
	sets       []*controllerpb.Route
	deletes    int
	endedLinks []string
	// pins says that it only gives routes another text (protocol N14).
	pins bool
}

func commandOf(c *controllerpb.ConfigurationCommand) *command {
	return &command{
		fullState: c.GetReconcile(), sets: c.GetRoutesToSet(), deletes: len(c.GetRoutesToDelete()),
		endedLinks: c.GetConnectionsToDelete(),
		pins:       len(c.GetRoutesToSet()) > 0 && slices.EqualFunc(c.GetRoutesToSet(), c.GetRoutesToDelete(), isPinOf),
	}
}

func isPinOf(set, deleted *controllerpb.Route) bool {
	pinned, _ := encode(set.GetName())
	plain, _ := encode(deleted.GetName())
	return pin.IsMarked(set.GetName()) && pinned == plain && set.GetLinkId() == deleted.GetLinkId()
}

func newRouteTable(seed uint64) *routeTable {
	return &routeTable{seed: seed, links: map[string]map[uint64]struct{}{}, connections: map[string]uint64{}}
}

// add is false for a route that is there already, since no command deletes both, and beyond a bound.
func (t *routeTable) add(name, linkID []byte) bool {
	hashes, ok := t.links[string(linkID)]
	if t.count == maxRoutes || !ok && (len(t.links) == maxLinks || len(linkID) > maxLinkIDBytes) {
		return false
	}
	if !ok {
		hashes = map[uint64]struct{}{}
		t.links[string(linkID)] = hashes
	}
	before := len(hashes)
	hashes[brief.HashName(t.seed, name)] = struct{}{}
	t.count += len(hashes) - before
	return len(hashes) > before
}

// addListed is add for a route of the node's list.
func (t *routeTable) addListed(name, linkID []byte, connection uint64) bool {
	if !t.add(name, linkID) {
		return false
	}
	if _, known := t.connections[string(linkID)]; !known {
		t.connections[string(linkID)] = connection
	}
	return true
}

// hasConnections is false if a link with routes has been dialled again. The routes have ended with the
// old connection, and the node's withdrawals may be late or lost.
func (t *routeTable) hasConnections(listed []*controllerpb.ConnectionEntry) bool {
	for _, entry := range listed {
		id := entry.GetLinkId()
		if len(t.links[id]) == 0 {
			delete(t.connections, id)
			continue
		}
		if number, known := t.connections[id]; known && number != entry.GetId() {
			return false
		}
		t.connections[id] = entry.GetId()
	}
	return true
}

func (t *routeTable) holds(r route) bool {
	_, ok := t.links[r.linkID][brief.HashName(t.seed, []byte(r.name))]
	return ok
}

func (t *routeTable) routesName(name string) bool { return t.linksOf(name) > 0 }

// linksOf counts the links over which a name is routed.
func (t *routeTable) linksOf(name string) int {
	return t.linksOfHash(brief.HashName(t.seed, []byte(name)))
}

func (t *routeTable) linksOfHash(hash uint64) (count int) {
	for _, hashes := range t.links {
		if _, ok := hashes[hash]; ok {
			count++
		}
	}
	return count
}

// remove is false for a route that is not there.
func (t *routeTable) remove(r route) bool {
	if !t.holds(r) {
		return false
	}
	delete(t.links[r.linkID], brief.HashName(t.seed, []byte(r.name)))
	t.count--
	return true
}

func (t *routeTable) removeLink(id string) {
	t.count -= len(t.links[id])
	delete(t.links, id)
	delete(t.connections, id)
}

// apply takes the acknowledgement of a command, as far as it can. It is false if that does not say what the node
// holds now.
func (t *routeTable) apply(c *command, ack *controllerpb.ConfigurationCommandAck) (exact bool) {
	for _, id := range c.endedLinks {
		t.removeLink(id)
	}
	// The entries of an acknowledgement do not say whether they have set a route or deleted it.
	if len(c.sets) > 0 && c.deletes > 0 && !c.pins {
		return false
	}
	exact = !c.fullState && len(ack.GetRoutesStatus()) == len(c.sets)+c.deletes
	for _, status := range ack.GetRoutesStatus() {
		exact = t.applyStatus(c, status) && exact
	}
	return exact
}

func (t *routeTable) applyStatus(c *command, status *controllerpb.RouteAck) (exact bool) {
	name, ok := encode(status.GetRoute().GetName())
	r := route{name, status.GetRoute().GetLinkId()}
	switch {
	case !ok || r.linkID == "":
		return false
	case c.pins:
		return status.GetSuccess() && t.holds(r)
	case len(c.sets) > 0:
		return status.GetSuccess() && t.add([]byte(r.name), []byte(r.linkID)) // A set that has timed out may take effect.
	case status.GetSuccess():
		return t.remove(r)
	}
	return t.holds(r)
}

// recall returns nil if there is no table, or if the answer would be too long.
func (t *routeTable) recall(asked *slimcppb.RecallRequest, refused *refusals) *slimcppb.RecalledRoutes {
	if t == nil {
		return nil
	}
	names := make(map[uint64][]byte, len(asked.GetNames()))
	for _, name := range asked.GetNames() {
		names[brief.HashName(t.seed, name)] = name
	}
	answer, size := &slimcppb.RecalledRoutes{Seed: t.seed}, 0
	tell := func(told *slimcppb.RecalledRoute) {
		if size += proto.Size(told) + 4; size <= maxToldBytes {
			answer.Told = append(answer.Told, told)
		}
	}
	for id, hashes := range t.links {
		for hash := range hashes {
			answer.Sum += brief.HashRoute(hash, id)
			if name, ok := names[hash]; ok {
				tell(&slimcppb.RecalledRoute{Name: name, LinkId: id})
			}
		}
	}
	if asked.GetRefused() {
		for r := range refused.routes {
			if t.holds(r) {
				tell(&slimcppb.RecalledRoute{Name: []byte(r.name), LinkId: r.linkID, Refused: true})
			}
		}
	}
	if size > maxToldBytes {
		return nil
	}
	return answer
}
