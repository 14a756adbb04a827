package watch

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// removed is the state of an object that no longer exists.
	removed = "REMOVED"
	// maxAnnouncers bounds the nodes in the event of a name.
	maxAnnouncers = 8
	// maxGroups bounds its groups.
	maxGroups = 100
)

// NodeState returns the code of a node's state.
func NodeState(node *fsm.Node) string {
	switch {
	case node.State == fsm.NodeDeparted:
		return "DEPARTED"
	case node.State == fsm.NodeLeaving:
		return "LEAVING"
	case !node.Connected():
		return "DISCONNECTED"
	case node.Silent:
		return "SILENT"
	}
	return "CONNECTED"
}

// describer returns the event of one object in a view.
type describer func(*fsm.View) *slimcppb.Event

// touched yields each object that the changes may have touched, once. The feed does not
// name replicas, but there are few.
func touched(changes fsm.Changes, before, view *fsm.View) iter.Seq[describer] {
	return func(yield func(describer) bool) {
		_ = each(yield, slices.Values(changes.Nodes), func(id string) string { return id }, nodeEvent) &&
			each(yield, slices.Values(changes.Links), func(c fsm.LinkChange) string { return c.LinkID }, linkEvent) &&
			each(yield, touchedNames(changes, before, view), func(name fsm.Name) fsm.Name { return name }, nameEvent) &&
			each(yield, view.Replicas(), func(r *fsm.Replica) string { return r.ID }, replicaEvent)
	}
}

// touchedNames yields the names whose announcers changed and, if the rules did, those that are or
// were refused.
func touchedNames(changes fsm.Changes, before, view *fsm.View) iter.Seq[fsm.Name] {
	return func(yield func(fsm.Name) bool) {
		for _, change := range changes.Names {
			if !yield(change.Name) {
				return
			}
		}
		if !changes.Fleet || proto.Equal(before.Fleet().GetNames(), view.Fleet().GetNames()) {
			return
		}
		for _, v := range []*fsm.View{before, view} {
			for refusal := range v.Refusals() {
				if !yield(refusal.Name) {
					return
				}
			}
		}
	}
}

func each[T any, K comparable](yield func(describer) bool, items iter.Seq[T], keyOf func(T) K, event func(*fsm.View, K) *slimcppb.Event) bool {
	seen := map[K]bool{}
	for item := range items {
		key := keyOf(item)
		if !seen[key] && !yield(func(view *fsm.View) *slimcppb.Event { return event(view, key) }) {
			return false
		}
		seen[key] = true
	}
	return true
}

func nodeEvent(view *fsm.View, id string) *slimcppb.Event {
	event := &slimcppb.Event{Kind: slimcppb.EventKind_EVENT_KIND_NODE, Id: id, State: removed}
	if node, ok := view.Node(id); ok {
		event.State = NodeState(node)
		if node.Group != "" {
			event.Groups = []string{node.Group}
		}
		if session, ok := node.CommandSession(); ok {
			event.Detail = fmt.Sprintf("on %s, from %s", fsm.ReplicaName(session.Name.ReplicaID), session.PeerAddress)
		}
		if node.HasSidecar() && !node.Connected() {
			event.Detail = "cut off; its sidecar keeps its links"
		}
		if node.Drained() {
			event.Detail = strings.TrimPrefix(event.Detail+", drained", ", ")
		}
		if node.IsAside() {
			state := strings.ToLower(strings.TrimPrefix(node.Aside.State.String(), "ASIDE_STATE_"))
			if node.IsHeldDown() {
				state = "held down"
			}
			event.Detail = strings.TrimPrefix(event.Detail+", stepped aside: "+state, ", ")
		}
	}
	return event
}

func linkEvent(view *fsm.View, id string) *slimcppb.Event {
	event := &slimcppb.Event{Kind: slimcppb.EventKind_EVENT_KIND_LINK, Id: id, State: removed}
	if link, ok := view.Link(id); ok {
		event.State, event.Nodes = link.Status.String(), []string{link.SourceNode, link.DestNode}
		event.Groups = []string{link.SourceGroup, link.DestGroup}
		event.Detail = link.SourceNode + " to " + cmp.Or(link.DestNode, link.DestGroup)
		if link.StatusMessage != "" {
			event.Detail += ": " + link.StatusMessage
		}
	}
	return event
}

func nameEvent(view *fsm.View, name fsm.Name) *slimcppb.Event {
	event := &slimcppb.Event{Kind: slimcppb.EventKind_EVENT_KIND_NAME, Id: name.String(), State: removed}
	if record, ok := view.NameRecord(name); ok {
		nodes, text := Announcers(record)
		event.State, event.Nodes, event.Detail = "ANNOUNCED", nodes, "by "+text
		groups := record.Groups()
		event.Groups = groups[:min(len(groups), maxGroups)]
		if refusal, refused := view.FirstRefusal(record); refused {
			event.Detail += "; " + refusal.Announcer.NodeID + " " + refusal.Reason()
			if len(view.ClassOf(record).Groups()) == 0 {
				event.State = "REFUSED"
			}
		}
	}
	return event
}

// Announcers returns the oldest announcers of a name, and a text that also counts the others.
func Announcers(record *fsm.NameRecord) (nodes []string, text string) {
	for _, announcer := range record.Announcers[:min(len(record.Announcers), maxAnnouncers)] {
		nodes = append(nodes, announcer.NodeID)
	}
	text = strings.Join(nodes, ", ")
	if more := len(record.Announcers) - len(nodes); more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return nodes, text
}

func replicaEvent(view *fsm.View, id string) *slimcppb.Event {
	replica, ok := view.Replica(id)
	if !ok || replica.Removed {
		return clusterEvent(id, removed, "")
	}
	if replica.Failure != "" {
		return clusterEvent(id, "FAILED", replica.Failure)
	}
	event := clusterEvent(id, "MEMBER", "")
	if replica.Demoted {
		event.State = "DEMOTED"
	}
	if replica.Version != "" {
		event.Detail = fmt.Sprintf("version %s, start %d", replica.Version, replica.Boots)
	}
	return event
}

func clusterEvent(id, state, detail string) *slimcppb.Event {
	return &slimcppb.Event{Kind: slimcppb.EventKind_EVENT_KIND_CLUSTER, Id: id, State: state, Detail: detail}
}

// LockoutState returns the code of a lockout.
func LockoutState(lockout *slimcppb.Lockout) string {
	if lockout.GetHeldBack() {
		return "HELD_BACK"
	}
	return "REFUSED"
}

// lockoutEvent is no event of the node: that may not exist, or be connected while another process
// claims its id.
func lockoutEvent(lockout *slimcppb.Lockout) *slimcppb.Event {
	event := clusterEvent("registration", LockoutState(lockout), fmt.Sprintf("%s from %s on %s: %s",
		cmp.Or(lockout.GetNodeId(), "a node"), lockout.GetAddress(), fsm.ReplicaName(lockout.GetReplicaId()), lockout.GetReason()))
	if id := lockout.GetNodeId(); id != "" {
		event.Nodes = []string{id}
	}
	if group := lockout.GetGroup(); group != "" {
		event.Groups = []string{group}
	}
	return event
}

// clusterEvents returns the elections, the lockouts and the operators' changes between two views.
func clusterEvents(before, after *fsm.View) (events []*slimcppb.Event) {
	if term := after.LeaderTerm(); term != before.LeaderTerm() {
		leader := fsm.ReplicaName(after.LeaderReplica())
		events = append(events, clusterEvent("leader", "ELECTED", fmt.Sprintf("%s leads in term %d", leader, term)))
	}
	for _, lockout := range after.Lockouts(after.Clock()).Without(before.Lockouts(before.Clock())...) {
		events = append(events, lockoutEvent(lockout))
	}
	// Readers may watch, and may not list the audit history: who asked, and for what, stays out.
	var actions []string
	for _, change := range slices.Backward(after.History()) {
		if change.Index <= before.Index() {
			break
		}
		if change.ErrorName == "" && !slices.Contains(actions, change.Action) {
			actions = slices.Insert(actions, 0, change.Action)
		}
	}
	if len(actions) > 0 || after.FleetRevision() != before.FleetRevision() {
		events = append(events, clusterEvent("configuration", "CHANGED", strings.Join(actions, ", ")))
	}
	return events
}

// addFormer tells an event whom its object concerned before the change, so that a filter finds
// a link that has left a node, and a name that is gone.
func addFormer(event, before *slimcppb.Event) {
	for _, id := range before.Nodes {
		if id != "" && !slices.Contains(event.Nodes, id) {
			event.FormerNodes = append(event.FormerNodes, id)
		}
	}
	for _, group := range before.Groups {
		if !slices.Contains(event.Groups, group) {
			event.Groups = append(event.Groups, group)
		}
	}
}

func same(a, b *slimcppb.Event) bool { return a.State == b.State && a.Detail == b.Detail }
