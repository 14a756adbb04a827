package sidecar

import (
	"slices"
	"sync"

	"github.com/slim-cp/slim-cp/internal/sidecar/note"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// maxShortAcks bounds the commands that the node has not answered. An older one gets its whole answer.
const maxShortAcks = 16

// shortAcks are the commands whose acknowledgement a replica wants without the routes, the oldest first.
// A node repeats each route in its answer, so a move to another hub would otherwise go at the pace of the
// site's uplink (protocol H7).
type shortAcks struct {
	mu   sync.Mutex
	open []openCommand
}

type openCommand struct {
	id string
	// routes is how many the answer has if all are done. It is 0 for a full state whose routes nobody asks about.
	routes    int
	fullState bool
}

// expect must be called before the node gets the command. Only the replica can count the routes of a full state's
// answer, since that also has those that the node removes.
func (s *shortAcks) expect(id string, command *controllerpb.ConfigurationCommand, routesOfFullState int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.open) == maxShortAcks {
		s.open = slices.Delete(s.open, 0, 1)
	}
	routes := len(command.GetRoutesToSet()) + len(command.GetRoutesToDelete())
	if command.GetReconcile() {
		routes = routesOfFullState
	}
	s.open = append(s.open, openCommand{id: id, routes: routes, fullState: command.GetReconcile()})
}

func (s *shortAcks) take(id string) (command openCommand, found bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := slices.IndexFunc(s.open, func(open openCommand) bool { return open.id == id })
	if at < 0 {
		return openCommand{}, false
	}
	command = s.open[at]
	s.open = slices.Delete(s.open, at, at+1)
	return command, true
}

// shorten leaves the routes out of an acknowledgement, unless they tell the replica something.
func (s *shortAcks) shorten(ack *controllerpb.ConfigurationCommandAck) {
	command, found := s.take(ack.GetOriginalMessageId())
	isNews := func(route *controllerpb.RouteAck) bool {
		return !route.GetSuccess() || !command.fullState && route.GetRoute().GetLinkId() == ""
	}
	switch {
	case !found:
	case command.fullState && command.routes == 0: // The leader reads the node's lists next.
		ack.RoutesStatus = nil
	case len(ack.GetRoutesStatus()) == command.routes && !slices.ContainsFunc(ack.GetRoutesStatus(), isNews):
		ack.RoutesStatus = nil
		note.Attach(ack, &slimcppb.SidecarNote{ShortAck: true})
	}
}
