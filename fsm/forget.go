package fsm

import (
	"errors"
	"fmt"
	"slices"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Errors of the commands with which operators remove nodes and groups that are gone for good.
var (
	ErrConnected    = errors.New("is connected")
	ErrUnknownGroup = errors.New("no such group")
)

// MayForgetNode returns the error with which ForgetNode would be refused.
func (t *tables) MayForgetNode(id string) error {
	node, ok := t.Node(id)
	switch {
	case !t.hasFlowSchema():
		return ErrInactiveSchema
	case !ok && (id == "" || t.lockouts.Of(id, "") == nil):
		return ErrUnknownNode
	case ok && node.Connected():
		return fmt.Errorf("node %s %w: stop it first", id, ErrConnected)
	}
	return nil
}

// MayForgetGroup returns the error with which ForgetGroup would be refused.
func (t *tables) MayForgetGroup(group string) error {
	if !t.hasFlowSchema() {
		return ErrInactiveSchema
	}
	if _, known := t.Group(group); group == "" || !known && t.ManagedEdges(group) == 0 && len(t.lockouts.withoutGroup(group)) == len(t.lockouts) {
		return ErrUnknownGroup
	}
	for id := range t.Members(group) {
		if err := t.MayForgetNode(id); err != nil {
			return err
		}
	}
	return nil
}

// ManagedEdges counts a group's edges in the API-managed topology. It is 0 while a file manages the topology.
func (t *tables) ManagedEdges(group string) (count int) {
	if t.ConfigManaged() {
		return 0
	}
	for segment := range scan(t.segments) {
		count += len(segment.Edges) - len(edgesWithout(segment, group))
	}
	return count
}

func edgesWithout(segment *Segment, group string) (kept [][2]string) {
	for _, edge := range segment.Edges {
		if edge[0] != group && edge[1] != group {
			kept = append(kept, edge)
		}
	}
	return kept
}

func (a *applier) forgetNode(command *slimcppb.ForgetNode) Result {
	if err := a.MayForgetNode(command.GetNodeId()); err != nil {
		return Result{Err: err}
	}
	a.forgetNodeByID(command.GetNodeId())
	return Result{}
}

// forgetNodeByID removes a node that has no session, without waiting for its grace period to end.
func (a *applier) forgetNodeByID(id string) {
	a.lockouts = a.lockouts.Without(a.lockouts.Of(id, ""))
	if node, ok := a.Node(id); ok && node.State == NodePresent {
		a.depart(node, NodeDeparted)
	}
	if node, ok := a.Node(id); ok {
		a.dropNode(node)
	}
}

// forgetGroup removes a group's nodes, and the list entries of its refused registrations (lockouts). It
// also removes the group's edges from the API-managed topology, or its neighbours would wait for a link
// with it for ever.
func (a *applier) forgetGroup(command *slimcppb.ForgetGroup) Result {
	group := command.GetGroup()
	if err := a.MayForgetGroup(group); err != nil {
		return Result{Err: err}
	}
	a.lockouts = a.lockouts.withoutGroup(group)
	for _, id := range slices.Collect(a.Members(group)) {
		a.forgetNodeByID(id)
	}
	if a.ManagedEdges(group) > 0 {
		for _, segment := range slices.Collect(scan(a.segments)) {
			a.segments.set(&Segment{Name: segment.Name, Edges: edgesWithout(segment, group)})
		}
		a.onTopologyChanged()
	}
	return Result{}
}
