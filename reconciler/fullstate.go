package reconciler

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// maxFullState is the largest full state that is sent; nodes take 4 MiB in one
// message. The routes beyond it are cut by the push and set again by the
// increments that follow (protocol C5).
const maxFullState = 3_500_000

// sendFullState dials a link in the only form in which the node uses its own credentials
// (protocol C5). That dial has no bound.
func (d *driver) sendFullState(view *fsm.View, link *fsm.Link) {
	d.call(southbound.Call{Command: d.fullState(view, link)}, func(answer southbound.Answer) {
		// What the node kept of its links and routes its lists tell.
		d.needLists()
		d.linksReconciled(d.linksDialled([]*fsm.Link{link}, connectionAcks(answer.Ack)), nil)
	})
	d.flight.unbounded = link.ID
}

// fullState is what the node holds, and one more link with its routes. It moves no route,
// since only increments do that in order. It names links that are only kept without a
// configuration, so that a dead one is refused at once instead of dialled (protocol C6).
func (d *driver) fullState(view *fsm.View, dial *fsm.Link) *controllerpb.ConfigurationCommand {
	command := &controllerpb.ConfigurationCommand{Reconcile: true}
	var routes []routeKey
	for id, held := range d.mirror.links {
		if id == dial.ID || held.outgoing && !d.keeps(view, id) {
			continue
		}
		if held.outgoing {
			command.ConnectionsToCreate = append(command.ConnectionsToCreate, &controllerpb.Connection{LinkId: id, ConfigData: push.KeepConfig})
		}
		for name := range held.routes {
			routes = append(routes, routeKey{linkID: id, name: name})
		}
	}
	command.ConnectionsToCreate = append(command.ConnectionsToCreate, push.Connection(dial, push.ServerConfig(dial, push.Enforced(view, dial))))
	for link, record := range view.NodeRoutes(d.id) {
		if link.ID == dial.ID {
			routes = append(routes, routeKey{linkID: link.ID, name: record.Key})
		}
	}
	routes = slices.DeleteFunc(routes, func(route routeKey) bool { return !d.mirror.repeat(route.linkID, route.name) })
	size := proto.Size(command)
	for i, route := range routes {
		if size += push.RouteSize(route.name, route.linkID); size > maxFullState {
			d.logger.Warn("full state is too large: some routes are missing until increments set them", "routes", len(routes)-i)
			break
		}
		command.RoutesToSet = append(command.RoutesToSet, push.Route(route.name.Name(), route.linkID))
	}
	return command
}
