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
	// stateRemoved is the state in the event of an object that no longer exists.
	stateRemoved = "REMOVED"
	// maxAnnouncers is the most nodes that the event of a name lists.
	maxAnnouncers = 8
	// maxGroups is the most groups that an event lists.
	maxGroups = 100
)

// NodeState returns a node's state as events show it, such as "CONNECTED".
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

// eventBuilder returns the event that describes one object's state in a view.
type eventBuilder func(*fsm.View) *slimcppb.Event

// touchedObjects yields one eventBuilder for each node, link, name or replica that the changes may have
// affected. It includes all replicas, since the feed does not report their changes and there are few.
func touchedObjects(changes fsm.Changes, before, view *fsm.View) iter.Seq[eventBuilder] {
	return func(yield func(eventBuilder) bool) {
		_ = yieldEventBuilders(yield, slices.Values(changes.Nodes), func(id string) string { return id }, nodeEvent) &&
			yieldEventBuilders(yield, slices.Values(changes.Links), func(c fsm.LinkChange) string { return c.LinkID }, linkEvent) &&
			yieldEventBuilders(yield, touchedNames(changes, before, view), func(name fsm.Name) fsm.Name { return name }, nameEvent) &&
			yieldEventBuilders(yield, view.Replicas(), func(r *fsm.Replica) string { return r.ID }, replicaEvent)
	}
}

// touchedNames yields the names whose announcers changed. If the rules for names changed, it also
// yields the names that are or were refused.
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

func yieldEventBuilders[T any, K comparable](yield func(eventBuilder) bool, items iter.Seq[T], keyOf func(T) K, event func(*fsm.View, K) *slimcppb.Event) bool {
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
	event := &slimcppb.Event{Kind: slimcppb.EventKind_EVENT_KIND_NODE, Id: id, State: stateRemoved}
	if node, ok := view.Node(id); ok {
		event.State = NodeState(node)
		if node.Group != "" {
			event.Groups = []string{node.Group}
		}
		if session, ok := node.CommandSession(); ok {
			event.Detail = fmt.Sprintf("on %s, from %s", fsm.ReplicaName(session.Name.ReplicaID), session.PeerAddress)
		}
		if node.HasSidecar() && !node.Connected() && !node.GoesDown() {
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
	event := &slimcppb.Event{Kind: slimcppb.EventKind_EVENT_KIND_LINK, Id: id, State: stateRemoved}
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
	event := &slimcppb.Event{Kind: slimcppb.EventKind_EVENT_KIND_NAME, Id: name.String(), State: stateRemoved}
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

// Announcers returns the oldest maxAnnouncers announcers of a name, and a text that lists them and
// counts the rest.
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
		return clusterEvent(id, stateRemoved, "the id "+id)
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

// LockoutState returns a lockout's state as events show it: "HELD_BACK" or "REFUSED".
func LockoutState(lockout *slimcppb.Lockout) string {
	if lockout.GetHeldBack() {
		return "HELD_BACK"
	}
	return "REFUSED"
}

// lockoutEvent returns a lockout, a refused or delayed registration, as a cluster event. It is not a
// node event, since the node may not exist, or may be connected while another process claims its id.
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

// lockoutEvents returns an event for each node that is newly refused or delayed. Nodes that retry for
// ever, even under changing ids, must not push other events out of the history. So a renewed lockout is
// no event, nor is that of an unknown node that displaces another (protocol A10).
func lockoutEvents(before, after *fsm.View) (events []*slimcppb.Event) {
	former := before.Lockouts(before.Clock())
	for _, lockout := range after.Lockouts(after.Clock()).Without(former...) {
		_, isKnown := after.Node(lockout.GetNodeId())
		replaced := former.Of(lockout.GetNodeId(), lockout.GetAddress())
		isFirst := replaced == nil && (isKnown || !former.IsFull())
		if isFirst || replaced != nil && replaced.GetHeldBack() != lockout.GetHeldBack() {
			events = append(events, lockoutEvent(lockout))
		}
	}
	return events
}

// clusterEvents returns the elections, the lockouts and the operators' changes between two views.
func clusterEvents(before, after *fsm.View) (events []*slimcppb.Event) {
	if term := after.LeaderTerm(); term != before.LeaderTerm() {
		leader := fsm.ReplicaName(after.LeaderReplica())
		events = append(events, clusterEvent("leader", "ELECTED", fmt.Sprintf("%s leads in term %d", leader, term)))
	}
	events = append(events, lockoutEvents(before, after)...)
	// The event names the actions and the groups of invitations, but no caller or other subject: the
	// role reader may watch, but may not list the audit history.
	var actions []string
	for change := range after.NewestChanges() {
		if change.Index <= before.Index() {
			break
		}
		if change.ErrorName == "" && !slices.Contains(actions, change.Action) {
			actions = slices.Insert(actions, 0, change.Action)
		}
	}
	if len(actions) > 0 || after.FleetRevision() != before.FleetRevision() {
		event := clusterEvent("configuration", "CHANGED", strings.Join(actions, ", "))
		if event.Groups = groupsOfChangedInvitations(before, after); len(event.Groups) > 0 {
			event.Detail = strings.TrimPrefix(event.Detail+"; group "+strings.Join(event.Groups, ", "), "; ")
		}
		events = append(events, event)
	}
	return events
}

// groupsOfChangedInvitations returns the groups whose invitations were made, used or revoked between
// two views, sorted, and at most maxGroups of them.
func groupsOfChangedInvitations(before, after *fsm.View) (groups []string) {
	stateByID := map[string]string{}
	for _, invitation := range before.Invitations(after.Clock()) {
		stateByID[invitation.GetId()] = invitation.GetState()
	}
	for _, invitation := range after.Invitations(after.Clock()) {
		if invitation.GetState() != stateByID[invitation.GetId()] {
			groups = append(groups, invitation.GetGroup())
		}
	}
	slices.Sort(groups)
	groups = slices.Compact(groups)
	return groups[:min(len(groups), maxGroups)]
}

// addFormerNodesAndGroups adds to an event the nodes and groups that its object had before the change. A
// filter then also finds a link that has left a node, and a name that is gone.
func addFormerNodesAndGroups(event, before *slimcppb.Event) {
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

func sameStateAndDetail(a, b *slimcppb.Event) bool { return a.State == b.State && a.Detail == b.Detail }
