package sidecar

import (
	"slices"
	"sync"

	"github.com/slim-cp/slim-cp/internal/sidecar/note"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// keptRoutes are those whose deletion the sidecar has taken out of a command (protocol H15). It remembers one command,
// since the leader sends the next only when it has the answer or has given it up.
type keptRoutes struct {
	mu        sync.Mutex
	commandID string
	refusals  []*controllerpb.RouteAck
}

// takeOut removes from a command the deletions that the leader lets a sidecar refuse, if their names are to be kept.
func (k *keptRoutes) takeOut(m *message, keeps func(*dataplanepb.Name) bool) {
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

// addTo completes the node's acknowledgement of that command. Any other, and nil, stays as it is.
func (k *keptRoutes) addTo(ack *controllerpb.ConfigurationCommandAck) {
	if ack == nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if ack.GetOriginalMessageId() == k.commandID {
		ack.RoutesStatus, k.refusals = append(ack.RoutesStatus, k.refusals...), nil
	}
}
