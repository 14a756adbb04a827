package reconciler

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/dialfailure"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/reconciler/internal/slot"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// maxFullState is the largest full state that is sent; nodes take 4 MiB in one
// message. The routes beyond it are cut by the push and set again by the
// increments that follow (protocol C5).
const maxFullState = 3_500_000

// keptLinkBytes bounds what a link that is only kept takes in a full state, beside its id.
const keptLinkBytes = 16

// fullState is an encoded command. It names so many routes, and cut counts those that did not fit.
type fullState struct {
	encoded     []byte
	routes, cut int
}

// sendFullState dials a link in the only form in which the node uses its own credentials
// (protocol C5). That dial has no bound.
// The meaning of a failure is as in dialError.
func (d *linkDriver) sendFullState(view *fsm.View, link *fsm.Link, meaning dialfailure.Kind) slot.Next {
	kept := func(id string, held *mirror.Link) bool { return id != link.ID && (!held.Outgoing || d.keeps(view, id)) }
	if routes := d.routes.routesToTry(view, kept); len(routes) > 0 {
		return d.routes.tryTexts(view, routes, func() slot.Next {
			view := d.l.view()
			if now, ok := view.Link(link.ID); !ok || now.SourceRevision != link.SourceRevision || !hasSession(view, link.EndpointNode) {
				return slot.Done(slot.Links)
			}
			return d.sendFullState(view, link, meaning)
		}).Then(slot.Links)
	}
	sets := d.routes.routesOfDial(view, link)
	if bytes := d.fullStateBytes(len(sets)); !d.takeRoom(slot.Links, bytes) {
		d.awaitedBytes = bytes
		return slot.Idle()
	}
	enforced := push.Enforced(view, link)
	if d.linkStates.Of(link.ID).Slow {
		enforced = push.AfterSlowTest(enforced)
	}
	dial := push.Connection(link, push.ServerConfig(link, enforced))
	ahead := d.routes.pinFoundCalls(view, kept)
	state := d.routes.fullState(kept, nil, sets, dial)
	if state.cut > 0 {
		d.logger.Warn("full state is too large: some routes are missing until increments set them", "routes", state.cut)
	}
	return d.ask(slot.Request{
		Calls: append(ahead, southbound.Call{Encoded: state.encoded, Brief: true}), UnboundedDial: link.ID, Room: true,
		Handle: func(answers []southbound.Answer) slot.Next {
			d.reads.Request(resync.FullState) // The lists tell which links and routes the node has kept.
			return d.report(d.dialled([]*fsm.Link{link}, connectionAcks(answers[len(ahead)].Ack), meaning), nil)
		},
	})
}

// routesOfDial returns the routes that go out with the dial of a link. The others follow as
// increments, in the order of protocol C16.
func (d *routeDriver) routesOfDial(view *fsm.View, link *fsm.Link) (routes []mirror.Key) {
	node, ok := view.Node(d.id)
	if !ok {
		return nil
	}
	with := d.compareWith(view, node, view.ForwardingLinks(d.id))
	for over, record := range view.NodeRoutes(d.id) {
		if over.ID != link.ID || with.hasPeers && d.mirror.CanDelete(record.Key) {
			continue
		}
		if with.waits.ForRelease(desired.Of(record)).Left <= 0 {
			routes = append(routes, mirror.Key{LinkID: link.ID, Name: record.Key})
		}
	}
	return routes
}

// fullState is what the node holds over the links that are kept, less some routes and with others,
// and the links to dial. It names links that are only kept without a configuration, so that a dead
// one is refused at once instead of dialled (protocol C6).
func (d *routeDriver) fullState(kept func(id string, held *mirror.Link) bool, deletes, sets []mirror.Key, dials ...*controllerpb.Connection) fullState {
	command := &controllerpb.ConfigurationCommand{Reconcile: true}
	deleted := make(map[mirror.Key]bool, len(deletes))
	for _, route := range deletes {
		deleted[route] = true
	}
	routes := make([]mirror.Key, 0, d.mirror.RouteCount()+len(sets))
	for id, held := range d.mirror.Links() {
		if !kept(id, held) {
			continue
		}
		if held.Outgoing {
			command.ConnectionsToCreate = append(command.ConnectionsToCreate, &controllerpb.Connection{LinkId: id, ConfigData: push.KeepConfig})
		}
		for name := range held.Routes {
			if route := (mirror.Key{LinkID: id, Name: name}); !deleted[route] {
				routes = append(routes, route)
			}
		}
	}
	command.ConnectionsToCreate = append(command.ConnectionsToCreate, dials...)
	routes = slices.DeleteFunc(append(routes, sets...), func(route mirror.Key) bool { return !d.mirror.Repeat(route.LinkID, route.Name) })
	encoded, _ := proto.Marshal(command) // Only a text that is not UTF-8 fails, and these have all been decoded before.
	encoded = slices.Grow(encoded, min(commandSize(routes), maxFullState))
	for i, route := range routes {
		longer := appendRoute(encoded, push.RoutesToSet, route, textOf(d.mirror.Route(route).Pinned || d.mirror.IsSettingPinned(route)))
		if len(longer) > maxFullState {
			return fullState{encoded: encoded, routes: i, cut: len(routes) - i}
		}
		encoded = longer
	}
	return fullState{encoded: encoded, routes: len(routes)}
}
