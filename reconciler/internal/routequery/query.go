package routequery

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Requester identifies the sidecar that has sent a query, by its node and session.
type Requester struct {
	NodeID  string
	Session fsm.SessionName
}

type queryKey struct {
	Requester
	id uint64
}

// query is a sidecar's unanswered question whether the routes of a name are set. Only the goroutine of
// Run changes it.
type query struct {
	queryKey
	// names has the application's name and, for a query about a channel, also the channel's name.
	names []fsm.Name
	// bytes is an estimate of the query's memory.
	bytes    int
	deadline time.Time

	// progress has, for each of the query's names, the routes that are still to be checked. It is nil
	// until the names are announced.
	progress []*routeProgress

	// awaitsChannelEnd is true if the query waits until a closed channel's routes are gone from
	// relayingNodes. That list is nil until the first check of such a query.
	awaitsChannelEnd bool
	relayingNodes    []string
}

// routeProgress has the routes of one announcement that are still missing, and is shared by the queries
// about it. In a mesh every site sends a query, and each query would otherwise check the routes of all
// sites.
type routeProgress struct {
	// uncheckedHops has the nodes and links whose routes have yet to be checked. Its elements are
	// shared, and must not be changed.
	uncheckedHops []hop
	// skippedLateNode is true if a missing route was not waited for, because its node has let this or
	// an earlier query time out.
	skippedLateNode bool
}

// hop is a node and a link at which a route is wanted.
type hop struct{ nodeID, linkID string }

// queryBytes is about the memory that a query takes beside its names.
const queryBytes = 400

// parseQuery decodes a query. It returns nil if a name is malformed.
func parseQuery(from Requester, request *slimcppb.RouteQuery) *query {
	q := &query{queryKey: queryKey{from, request.GetId()}, bytes: queryBytes + proto.Size(request), deadline: time.Now().Add(announcementTimeout)}
	names := [][]byte{request.GetName()}
	if q.awaitsChannelEnd = request.GetIsClosed(); q.awaitsChannelEnd || len(request.GetChannel()) > 0 {
		names = append(names, request.GetChannel())
	}
	for _, encoded := range names {
		wire := &dataplanepb.Name{}
		if proto.Unmarshal(encoded, wire) != nil {
			return nil
		}
		name, err := fsm.ParseName(wire)
		if err != nil {
			return nil
		}
		q.names = append(q.names, name)
	}
	return q
}

// isAnnounced reports whether one node announces all names of the query. A channel's name may be
// reused, so an old announcement does not count if the node has withdrawn it and only the verification
// is outstanding.
func (q *query) isAnnounced(view *fsm.View) bool {
	application, ok := view.NameRecord(q.names[0])
	if !ok || !mayLearnOfName(view, q.NodeID, application) {
		return false
	}
	if len(q.names) == 1 {
		return true
	}
	channel, ok := view.NameRecord(q.names[1])
	return ok && slices.ContainsFunc(channel.Announcers, func(member fsm.Announcer) bool {
		return member.UnverifiedAt == 0 && slices.ContainsFunc(application.Announcers, func(a fsm.Announcer) bool { return a.NodeID == member.NodeID })
	})
}

// mayLearnOfName reports whether a node's sidecar may be told that a name's routes are set. A tenant
// must not find out which names others have. So the node's group must announce or route the name, or
// relay messages for others.
func mayLearnOfName(view *fsm.View, nodeID string, record *fsm.NameRecord) bool {
	node, ok := view.Node(nodeID)
	if !ok {
		return false
	}
	routes := len(view.Paths(view.ClassOf(record)).Hops(node.Group)) > 0
	return routes || slices.Contains(record.Groups(), node.Group) || view.Relays(node.Group)
}

// isExpectedToSetRoutes reports whether a node can be expected to set routes, so that queries wait for it. A
// sidecar without a session may be moving to another replica.
func isExpectedToSetRoutes(node *fsm.Node) bool {
	isMoving := node.HasSidecar() && !node.LastSession.Away
	seemsHealthy := node.State == fsm.NodePresent && !node.Silent && node.Aside.State != fsm.Unreachable
	return seemsHealthy && (node.Connected() || isMoving)
}
