package sidecar

import (
	"slices"
	"sync"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/note"
)

// maxShortAcks bounds the unanswered commands that ackShortener tracks. The acknowledgement of an older
// command is forwarded whole.
const maxShortAcks = 16

// ackShortener removes the per-route results from the node's acknowledgements of commands, where the
// replica has requested that. A node repeats each route in its acknowledgement, so the site's upstream
// bandwidth would otherwise limit how fast routes move to another hub (protocol H7). The pending
// commands are kept oldest first.
type ackShortener struct {
	mu      sync.Mutex
	pending []pendingCommand
}

type pendingCommand struct {
	id string
	// expectedRoutes is the number of routes in the acknowledgement if all succeed. It is 0 for a full
	// state whose route results the replica does not need.
	expectedRoutes int
	isFullState    bool
}

// expect registers a command whose acknowledgement is to be shortened. Call it before the node gets the
// command. The replica supplies routesOfFullState, because the acknowledgement of a full state also
// lists the routes that the node removes.
func (s *ackShortener) expect(id string, command *controllerpb.ConfigurationCommand, routesOfFullState int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.pending) == maxShortAcks {
		s.pending = slices.Delete(s.pending, 0, 1)
	}
	routes := len(command.GetRoutesToSet()) + len(command.GetRoutesToDelete())
	if command.GetReconcile() {
		routes = routesOfFullState
	}
	s.pending = append(s.pending, pendingCommand{id: id, expectedRoutes: routes, isFullState: command.GetReconcile()})
}

func (s *ackShortener) removePending(id string) (command pendingCommand, found bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := slices.IndexFunc(s.pending, func(open pendingCommand) bool { return open.id == id })
	if at < 0 {
		return pendingCommand{}, false
	}
	command = s.pending[at]
	s.pending = slices.Delete(s.pending, at, at+1)
	return command, true
}

// shorten removes the per-route results from a command's acknowledgement, unless the replica needs
// them, for example because a route has failed.
func (s *ackShortener) shorten(ack *controllerpb.ConfigurationCommandAck) {
	command, found := s.removePending(ack.GetOriginalMessageId())
	isNews := func(route *controllerpb.RouteAck) bool {
		return !route.GetSuccess() || !command.isFullState && route.GetRoute().GetLinkId() == ""
	}
	switch {
	case !found:
	case command.isFullState && command.expectedRoutes == 0: // The leader needs no results, since it lists the node's routes next.
		ack.RoutesStatus = nil
	case len(ack.GetRoutesStatus()) == command.expectedRoutes && !slices.ContainsFunc(ack.GetRoutesStatus(), isNews):
		ack.RoutesStatus = nil
		note.Attach(ack, &slimcppb.SidecarNote{ShortAck: true})
	}
}
