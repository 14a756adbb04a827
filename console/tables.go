package console

import (
	"context"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/watch"
)

// Bounds of a table. A search finds the rest.
const (
	maxRows  = 200
	maxBytes = 256 << 10
	maxWords = 8
)

// row holds the cells by the keys of their columns.
type row map[string]string

// table collects the rows that match a search.
type table struct {
	Rows []row `json:"rows"`
	// More: the search ended early.
	More bool `json:"more"`

	ctx   context.Context
	words []string // in lower case; each must be in some cell
	group string   // only this one; "": all
	bytes int
}

func newTable(ctx context.Context, arguments url.Values) *table {
	words := strings.Fields(strings.ToLower(arguments.Get("q")))
	return &table{Rows: []row{}, ctx: ctx, words: words[:min(len(words), maxWords)], group: arguments.Get("group")}
}

// add takes a row, as pairs of key and cell, if it matches. It reports whether to go on.
func (t *table) add(pairs ...string) bool {
	if t.More = t.ctx.Err() != nil; t.More || !t.matches(pairs) {
		return !t.More
	}
	if t.More = len(t.Rows) == maxRows || t.bytes > maxBytes; t.More {
		return false
	}
	cells := row{}
	for pair := range slices.Chunk(pairs, 2) {
		cells[pair[0]] = pair[1]
		t.bytes += len(pair[1])
	}
	t.Rows = append(t.Rows, cells)
	return true
}

func (t *table) matches(pairs []string) bool {
	return !slices.ContainsFunc(t.words, func(word string) bool {
		for i := 1; i < len(pairs); i += 2 {
			if strings.Contains(strings.ToLower(pairs[i]), word) {
				return false
			}
		}
		return true
	})
}

func (t *table) shows(groups ...string) bool {
	return t.group == "" || slices.Contains(groups, t.group)
}

// nodes lists those in trouble first.
func (t *table) nodes(view *fsm.View) {
	for _, healthy := range []bool{false, true} {
		for node := range view.Nodes() {
			if t.shows(node.Group) && (nodeHealth(view, node.ID) == good) == healthy && !t.node(view, node) {
				return
			}
		}
	}
}

func (t *table) node(view *fsm.View, node *fsm.Node) bool {
	session, _ := node.CommandSession()
	detail, _ := node.ExternalDetail()
	links := 0
	for link := range view.LinksOf(node.ID) {
		if link.Live() && link.End(node.Group) == node.ID {
			links++
		}
	}
	return t.add("node", node.ID, "group", node.Group, "state", watch.NodeState(node), "links", strconv.Itoa(links),
		"replica", fsm.ReplicaName(session.Name.ReplicaID), "endpoint", detail.ExternalEndpoint)
}

// links lists those in trouble first.
func (t *table) links(view *fsm.View) {
	for _, healthy := range []bool{false, true} {
		for link := range view.Links() {
			if !link.Live() || !t.shows(link.SourceGroup, link.DestGroup) || (linkHealth(link) == good) != healthy {
				continue
			}
			if !t.add("a", link.SourceGroup, "b", link.DestGroup, "state", link.Status.String(),
				"source", link.SourceNode, "dest", link.DestNode, "id", link.ID, "detail", link.StatusMessage) {
				return
			}
		}
	}
}

func (t *table) names(view *fsm.View) {
	for record := range view.Names() {
		if _, nodes := watch.Announcers(record); !t.add("name", record.Name.String(), "nodes", nodes) {
			return
		}
	}
}

var routeStates = map[fsm.RouteStatus]string{fsm.RoutePending: "PENDING", fsm.RouteApplied: "APPLIED", fsm.RouteFailed: "FAILED"}

func (t *table) routes(view *fsm.View) {
	texts := map[fsm.Name]string{} // there are far fewer names than routes
	for route := range view.Routes(fsm.RouteFilter{}) {
		if route.NodeID == fsm.TemplateSource || route.Status == fsm.RouteDeleted {
			continue
		}
		name, ok := texts[route.Name]
		if !ok {
			name = route.Name.String()
			texts[route.Name] = name
		}
		if !t.add("name", name, "node", route.NodeID, "to", route.Announcer.NodeID, "state", routeStates[route.Status], "detail", route.Message) {
			break
		}
	}
	for _, cells := range t.Rows {
		if node, ok := view.Node(cells["node"]); ok {
			cells["group"] = node.Group
		}
	}
}

func (t *table) events(history *watch.History) {
	for _, event := range history.Recent() {
		kind := strings.ToLower(strings.TrimPrefix(event.GetKind().String(), "EVENT_KIND_"))
		at := time.Unix(0, event.GetTimeUnixNanos()).UTC().Format(time.DateTime)
		if !t.add("time", at, "kind", kind, "id", event.GetId(), "state", event.GetState(), "detail", event.GetDetail()) {
			return
		}
	}
}
