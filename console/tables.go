package console

import (
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/watch"
)

// The tables of this file list groups, nodes, links and segments.

// maxListed bounds a list within one cell.
const maxListed = 8

func listed(items []string) []string { return items[:min(len(items), maxListed)] }

// tinted gives a row the colour of its diagnosis, since a node that is connected can still lose messages.
func tinted(h health) func(row) { return func(r row) { r["health"] = h } }

// tally counts what a group has beside its nodes.
type tally struct{ links, applied, names int }

// tallies has every group that has a node, or that the topology links.
func tallies(view *fsm.View) map[string]*tally {
	all := map[string]*tally{}
	of := func(group string) *tally {
		if all[group] == nil {
			all[group] = &tally{}
		}
		return all[group]
	}
	for record := range view.Groups() {
		of(record.Name)
	}
	for a, b := range view.WantedPairs() {
		for _, count := range []*tally{of(a), of(b)} {
			if count.links++; applied(view, a, b) {
				count.applied++
			}
		}
	}
	for record := range view.Names() {
		for _, group := range record.Groups() {
			of(group).names++
		}
	}
	delete(all, "")
	return all
}

func applied(view *fsm.View, a, b string) bool {
	link, ok := view.LinkBetween(a, b)
	return ok && link.Status == fsm.LinkApplied
}

// segment returns the segment that the arguments ask for, and whether they ask for one.
func (t *table) segment() (segment fsm.SegmentInfo, asked bool) {
	name := t.arguments.Get("segment")
	if name == "" {
		return segment, false
	}
	segments := t.view.Segments()
	if at := slices.IndexFunc(segments, func(s fsm.SegmentInfo) bool { return s.Name == name }); at >= 0 {
		segment = segments[at]
	}
	return segment, true
}

func (t *table) groups() {
	segment, asked := t.segment()
	for name, count := range tallies(t.view) {
		if _, found := slices.BinarySearch(segment.Groups, name); asked && !found {
			continue
		}
		g := newGroup(t.diagnosis, name)
		finish := func(r row) { r["connected"], r["applied"] = g.Connected, count.applied }
		if !t.add(g.Health, finish, "group", name, "state", g.state(),
			"nodes", strconv.Itoa(g.Nodes), "links", strconv.Itoa(count.links), "names", strconv.Itoa(count.names)) {
			return
		}
	}
}

func (t *table) nodes() {
	for node := range t.view.Nodes() {
		if !t.passes("group", node.Group) {
			continue
		}
		session, _ := node.CommandSession()
		detail, _ := node.ExternalDetail()
		links, names, mark := 0, 0, ""
		for link := range t.view.LinksOf(node.ID) {
			if link.Live() && link.End(node.Group) == node.ID {
				links++
			}
		}
		for range t.view.NamesOf(node.ID) {
			names++
		}
		if node.HasSidecar() && !node.Connected() {
			mark = "cut off"
		}
		h := t.diagnosis.nodeHealth(node.ID)
		if node.Drained() {
			mark = strings.TrimPrefix(mark+", drained", ", ")
		}
		if !t.add(h, tinted(h), "node", node.ID, "group", node.Group, "state", watch.NodeState(node), "mark", mark,
			"sidecar", t.diagnosis.sidecarVersion(node),
			"links", strconv.Itoa(links), "names", strconv.Itoa(names),
			"replica", fsm.ReplicaName(session.Name.ReplicaID), "endpoint", detail.ExternalEndpoint) {
			return
		}
	}
}

// links has a row for each pair of groups that has a link, or should have one.
func (t *table) links() {
	for a, b := range t.pairs() {
		if !t.passes("group", a, b) {
			continue
		}
		// The group that is asked for comes first, so that its rows are in the order of the others.
		if natural(a, b) > 0 && t.arguments.Get("group") != a || t.arguments.Get("group") == b {
			a, b = b, a
		}
		link, state := &fsm.Link{}, "PENDING" // The terminal calls a pair without a link so.
		if live, ok := t.view.LinkBetween(a, b); ok {
			link, state = live, live.Status.String()
		}
		h, detail := t.diagnosis.pairHealth(a, b), ""
		if worst := t.diagnosis.health().Link(a, b); worst != nil {
			detail = worst.Cause
		}
		finish := func(r row) { r["health"], r["traffic"] = h, t.diagnosis.trafficBetween(a, b) }
		order := "" // Nobody sees this cell, so it is there only when the order needs it.
		if t.sort == "traffic" {
			order = trafficOrder(t.diagnosis.trafficBetween(a, b))
		}
		if !t.add(h, finish, "a", a, "b", b, "state", state, "source", link.SourceNode, "dest", link.DestNode,
			"detail", detail, "id", link.ID, "traffic", order) {
			return
		}
	}
}

// pairs yields the pairs of the node or the segment that is asked for, or else all.
func (t *table) pairs() iter.Seq2[string, string] {
	edges := func(pairs [][2]string) iter.Seq2[string, string] {
		return func(yield func(string, string) bool) {
			for _, pair := range pairs {
				if !yield(pair[0], pair[1]) {
					return
				}
			}
		}
	}
	if segment, asked := t.segment(); asked {
		return edges(segment.Edges)
	}
	id := t.arguments.Get("node")
	if id == "" {
		return t.view.WantedPairs()
	}
	var own [][2]string
	if node, ok := t.view.Node(id); ok {
		for _, link := range t.view.GatewayLinks(node) {
			own = append(own, [2]string{link.SourceGroup, link.DestGroup})
		}
	}
	return edges(own)
}

func (t *table) segments() {
	t.Note = "Commands manage the topology."
	if t.view.ConfigManaged() {
		t.Note = "The fleet configuration gives the topology."
	}
	for _, segment := range t.view.Segments() {
		if group := t.arguments.Get("group"); group != "" && !slices.Contains(segment.Groups, group) {
			continue
		}
		h, working := good, 0
		for _, edge := range segment.Edges {
			if applied(t.view, edge[0], edge[1]) {
				working++
			}
			h = max(h, colour(t.diagnosis.health().Link(edge[0], edge[1])))
		}
		finish := func(r row) {
			r["applied"], r["members"] = working, listed(slices.SortedFunc(slices.Values(segment.Groups), natural))
		}
		if !t.add(h, finish, "segment", segment.Name, "state", healthStates[h],
			"groups", strconv.Itoa(len(segment.Groups)), "links", strconv.Itoa(len(segment.Edges))) {
			return
		}
	}
}
