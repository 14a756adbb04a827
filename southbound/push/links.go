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
	// provenFor is how long after a successful dial an endpoint is assumed to be reachable (protocol C7).
	provenFor = time.Hour
	// MaxRoutes bounds the routes of one delta command (protocol C4).
	MaxRoutes = 1000
	// MaxBytes bounds the size of one delta command (protocol C4).
	MaxBytes = 3 << 20
)

// First builds the first command for a node that has registered: the links that it dials without
// credentials, and the routes over them. Links that need the node's credentials can only be sent in a
// full state, and incoming links still have their routes. The command is nil if there is no link to
// dial.
func First(view *fsm.View, nodeID string) ([]*fsm.Link, *controllerpb.ConfigurationCommand) {
	var links []*fsm.Link
	command := &controllerpb.ConfigurationCommand{}
	size := 0
	pushed := map[string]bool{}
	for _, link := range Select(view, linksWithoutCredentials(view, nodeID)) {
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

// RoutesOver returns the routes that a replica may set on a node without the leader, over the new
// connections whose link ids are in over. They fit into one delta command, and into maxBytes.
func RoutesOver(view *fsm.View, nodeID string, over map[string]bool, maxBytes int) (routes []*controllerpb.Route) {
	if SiblingMayBeDead(view, nodeID, 0) {
		return nil // With a dead peer each route would take 5 s, so the driver sets them all in one full state (protocol C5).
	}
	if node, ok := view.Node(nodeID); !ok || isSiblingReleasing(view, nodeID, node.Group) {
		return nil // A peer may still have old routes of the names, and only the leader can decide which names must wait for that (protocol C16).
	}
	for link, record := range view.NodeRoutes(nodeID) {
		if !over[link.ID] {
			continue
		}
		if maxBytes -= RouteSize(record.Key, link.ID); maxBytes < 0 || len(routes) == MaxRoutes {
			break
		}
		routes = append(routes, Route(record.Name, link.ID))
	}
	return routes
}

// isSiblingReleasing reports whether a peer of the node may still have old routes, which it must delete
// before this node gets routes of the same names.
func isSiblingReleasing(view *fsm.View, nodeID, group string) bool {
	return view.AnyMember(group, func(sibling *fsm.Node) bool { return sibling.ID != nodeID && sibling.MayHoldOldRoutes() })
}

// wireSize returns the most bytes that a message adds to its parent as a repeated field.
func wireSize(message proto.Message) int { return proto.Size(message) + 6 }

// linksWithoutCredentials returns the live links that a node dials without credentials, to groups with a connected node.
func linksWithoutCredentials(view *fsm.View, nodeID string) []*fsm.Link {
	var links []*fsm.Link
	for link := range view.LinksOf(nodeID) {
		if link.SourceNode == nodeID && link.Live() && !link.NeedsCredentials() && GroupConnected(view, link.DestGroup) {
			links = append(links, link)
		}
	}
	return links
}

// Select returns the links that one command may dial, in order: those whose endpoint was reached
// recently (see Proven), and then at most one other, since a dead endpoint delays all later dials. A
// link that has failed is selected only if all have failed, and then alone (protocol C4, C7).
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

// GroupConnected reports whether any node of a group is connected to a replica. Only such groups are
// dialled (protocol C7).
func GroupConnected(view *fsm.View, group string) bool {
	record, ok := view.Group(group)
	return ok && record.Connected > 0
}
