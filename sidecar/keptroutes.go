package sidecar

import (
	"slices"
	"sync"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	"github.com/slim-cp/slim-cp/southbound/note"
)

// refusedDeletions records the route deletions that the sidecar has stripped from a command to the node
// (protocol H15). It stores only the latest such command, since the leader sends the next only after
// the answer or a timeout.
type refusedDeletions struct {
	mu        sync.Mutex
	commandID string
	refusals  []*controllerpb.RouteAck
}

// stripFromCommand removes a route deletion from the command in m if the leader has flagged it as
// refusable, and keeps returns true for the route's name.
func (k *refusedDeletions) stripFromCommand(m *message, keeps func(*dataplanepb.Name) bool) {
	command := m.GetConfigCommand()
	if len(command.GetRoutesToDelete()) == 0 {
		return
	}
	var refusals []*controllerpb.RouteAck
	command.RoutesToDelete = slices.DeleteFunc(command.GetRoutesToDelete(), func(route *controllerpb.Route) bool {
		if !note.Of(route).GetMayKeepRoute() {
			return false
		}
		route.ProtoReflect().SetUnknown(nil)
		if !keeps(route.GetName()) {
			return false
		}
		refusals = append(refusals, &controllerpb.RouteAck{Route: route, ErrorMsg: note.RouteKept})
		return true
	})
	if len(refusals) > 0 {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.commandID, k.refusals = m.GetMessageId(), refusals
	}
}

// addToAck adds the stripped route deletions, as failed, to the node's acknowledgement of their
// command. It ignores any other acknowledgement, and nil.
func (k *refusedDeletions) addToAck(ack *controllerpb.ConfigurationCommandAck) {
	if ack == nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if ack.GetOriginalMessageId() == k.commandID {
		ack.RoutesStatus, k.refusals = append(ack.RoutesStatus, k.refusals...), nil
	}
}
