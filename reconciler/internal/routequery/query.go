package routequery

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Asker is the sidecar of a session.
type Asker struct {
	NodeID  string
	Session fsm.SessionName
}

type key struct {
	Asker
	id uint64
}

// query is an open one. Only the goroutine of Run changes it.
type query struct {
	key
	// names are an application's, and perhaps a channel's.
	names []fsm.Name
	// bytes estimates its memory.
	bytes    int
	deadline time.Time

	// progress has that of each name. It is nil until the names are announced.
	progress []*progress

	// isClosed says that it waits for the end of its channel. relays is nil until the first look at such a query.
	isClosed bool
	relays   []string
}

// progress is shared by the queries about one announcement. In a mesh every site asks, and each of them would
// otherwise look at the routes of all.
type progress struct {
	// left has the routes that have yet to be seen. Nobody changes its elements.
	left []hop
	// missesLateNode says that a route was passed over which a late node lacks.
	missesLateNode bool
}

// hop is where a route is wanted.
type hop struct{ nodeID, linkID string }

// queryBytes is about what a query takes beside its names.
const queryBytes = 400

// parse returns nil for a query with a malformed name.
func parse(from Asker, asked *slimcppb.RouteQuery) *query {
	q := &query{key: key{from, asked.GetId()}, bytes: queryBytes + proto.Size(asked), deadline: time.Now().Add(announcementLimit)}
	names := [][]byte{asked.GetName()}
	if q.isClosed = asked.GetIsClosed(); q.isClosed || len(asked.GetChannel()) > 0 {
		names = append(names, asked.GetChannel())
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

// isAnnounced reports whether one node announces all names. A channel's name may be in use again, so an announcement
// does not count whose withdrawal is being checked.
func (q *query) isAnnounced(view *fsm.View) bool {
	application, ok := view.NameRecord(q.names[0])
	if !ok || !mayLearnOf(view, q.NodeID, application) {
		return false
	}
	if len(q.names) == 1 {
		return true
	}
	channel, ok := view.NameRecord(q.names[1])
	return ok && slices.ContainsFunc(channel.Announcers, func(member fsm.Announcer) bool {
		return member.DoubtedAt == 0 && slices.ContainsFunc(application.Announcers, func(a fsm.Announcer) bool { return a.NodeID == member.NodeID })
	})
}

// mayLearnOf keeps a tenant from finding out which names the others have. Only a group that relays messages has
// a use for the answer about a name that it neither announces nor routes.
func mayLearnOf(view *fsm.View, nodeID string, record *fsm.NameRecord) bool {
	node, ok := view.Node(nodeID)
	if !ok {
		return false
	}
	routes := len(view.Paths(view.ClassOf(record)).Hops(node.Group)) > 0
	return routes || slices.Contains(record.Groups(), node.Group) || view.Relays(node.Group)
}

// mayAnswer reports whether a node is worth a wait. A sidecar without a session may be moving to another replica.
func mayAnswer(node *fsm.Node) bool {
	isMoving := node.HasSidecar() && !node.LastSession.Away
	seemsWell := node.State == fsm.NodePresent && !node.Silent && node.Aside.State != fsm.Unreachable
	return seemsWell && (node.Connected() || isMoving)
}
