package push

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
)

const (
	// provenFor is how long an endpoint that was reached counts as proven
	// (protocol C7).
	provenFor = time.Hour
	// MaxRoutes bounds the routes of one increment (protocol C4).
	MaxRoutes = 1000
	// MaxBytes bounds one increment (protocol C4).
	MaxBytes = 3 << 20
)

// First builds the first command for a node: the plain links that it dials,
// and the routes over them. Links that need the node's credentials cannot be in
// an increment, and incoming links still have their routes. The command is nil if
// there is no link to dial.
func First(view *fsm.View, nodeID string) ([]*fsm.Link, *controllerpb.ConfigurationCommand) {
	var links []*fsm.Link
	command := &controllerpb.ConfigurationCommand{}
	size := 0
	pushed := map[string]bool{}
	for _, link := range Select(view, plain(view, nodeID)) {
		connection := Connection(link, ClientConfig(link, Enforced(view, link)))
		if size += wireSize(connection); size > MaxBytes {
			break
		}
		command.ConnectionsToCreate = append(command.ConnectionsToCreate, connection)
		links = append(links, link)
		pushed[link.ID] = true
	}
	if len(pushed) == 0 {
		return nil, nil
	}
	command.RoutesToSet = RoutesOver(view, nodeID, pushed, MaxBytes-size)
	return links, command
}

// RoutesOver returns the routes that any replica may give a node over new connections, by link id.
// They fit into one increment that has room for so many bytes.
func RoutesOver(view *fsm.View, nodeID string, over map[string]bool, room int) (routes []*controllerpb.Route) {
	if SiblingMayBeDead(view, nodeID, 0) {
		return nil // The driver sets the routes together (protocol C5).
	}
	if node, ok := view.Node(nodeID); !ok || siblingReleases(view, nodeID, node.Group) {
		return nil // Only the leader knows which names have to wait (protocol C16).
	}
	for link, record := range view.NodeRoutes(nodeID) {
		if !over[link.ID] {
			continue
		}
		if room -= RouteSize(record.Key, link.ID); room < 0 || len(routes) == MaxRoutes {
			break
		}
		routes = append(routes, Route(record.Name, link.ID))
	}
	return routes
}

// siblingReleases reports whether another node of a group may have names to give up.
func siblingReleases(view *fsm.View, nodeID, group string) bool {
	return view.AnyMember(group, func(sibling *fsm.Node) bool { return sibling.ID != nodeID && sibling.MayHoldOldRoutes() })
}

// wireSize is what a repeated message adds to its parent.
func wireSize(message proto.Message) int { return proto.Size(message) + 6 }

// plain returns the links that a node dials without credentials, to groups that
// are there.
func plain(view *fsm.View, nodeID string) []*fsm.Link {
	var links []*fsm.Link
	for link := range view.LinksOf(nodeID) {
		if link.SourceNode == nodeID && link.Live() && !link.NeedsCredentials() && GroupConnected(view, link.DestGroup) {
			links = append(links, link)
		}
	}
	return links
}

// Select returns the links that one command may dial, in its order: proven ones,
// then at most one that is not, since a dead endpoint delays all behind it.
// A link that has failed goes alone, and after all others (protocol C4, C7).
func Select(view *fsm.View, links []*fsm.Link) []*fsm.Link {
	var selected, unproven []*fsm.Link
	for _, link := range firstDialsOrOneRedial(links) {
		if Proven(view, link) {
			selected = append(selected, link)
		} else {
			unproven = append(unproven, link)
		}
	}
	if len(unproven) == 0 {
		return selected
	}
	return append(selected, slices.MinFunc(unproven, func(a, b *fsm.Link) int { return cmp.Compare(a.ID, b.ID) }))
}

// Proven reports whether a node of the link's source group reached its endpoint
// within the hour (protocol C7).
func Proven(view *fsm.View, link *fsm.Link) bool {
	return !link.ReachedAt.IsZero() && view.Clock().Sub(link.ReachedAt) < provenFor
}

// GroupConnected reports whether a node of a group has a session: nobody else is
// dialled (protocol C7).
func GroupConnected(view *fsm.View, group string) bool {
	record, ok := view.Group(group)
	return ok && record.Connected > 0
}
