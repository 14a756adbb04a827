package console

import (
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
)

// The tables of this file list groups, nodes, links and segments.

// maxListed bounds the number of items listed in one cell.
const maxListed = 8

func truncateToMaxListed(items []string) []string { return items[:min(len(items), maxListed)] }

// healthCellSetter returns a function that adds the colour h to a row. The row's state does not imply
// its colour, since a connected node can still lose messages.
func healthCellSetter(h health) func(row) { return func(r row) { r["health"] = h } }

// nameCountByGroup returns how many names each group announces.
func nameCountByGroup(view *fsm.View) map[string]int {
	counts := map[string]int{}
	for record := range view.Names() {
		for _, group := range record.Groups() {
			counts[group]++
		}
	}
	return counts
}

func isLinkApplied(view *fsm.View, a, b string) bool {
	link, ok := view.LinkBetween(a, b)
	return ok && link.Status == fsm.LinkApplied
}

// requestedSegment returns the segment that the URL arguments name, and whether they name one.
func (t *table) requestedSegment() (segment fsm.SegmentInfo, asked bool) {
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

func (t *table) addGroupRows() {
	segment, asked := t.requestedSegment()
	names := nameCountByGroup(t.view)
	for name, group := range t.diagnosis.groupRows() {
		if _, found := slices.BinarySearch(segment.Groups, name); asked && !found {
			continue
		}
		h := t.diagnosis.groupHealth(name)
		finish := func(r row) {
			r["connected"], r["applied"], r["health"] = group.GetConnectedNodes(), group.GetAppliedLinks(), h
		}
		if !t.addRow(h, finish, "group", name, "state", group.GetState(), "mark", t.diagnosis.groupMark(name),
			"nodes", strconv.Itoa(int(group.GetNodeCount())), "links", strconv.Itoa(int(group.GetWantedLinks())), "names", strconv.Itoa(names[name])) {
			return
		}
	}
}

func (t *table) addNodeRows() {
	for node := range t.view.Nodes() {
		if !t.matchesArgument("group", node.Group) {
			continue
		}
		session, _ := node.CommandSession()
		detail, _ := node.ExternalDetail()
		links, names, shared := 0, 0, t.diagnosis.nodeRow(node)
		for link := range t.view.LinksOf(node.ID) {
			if link.Live() && link.End(node.Group) == node.ID {
				links++
			}
		}
		for range t.view.NamesOf(node.ID) {
			names++
		}
		h := t.diagnosis.nodeHealth(node.ID)
		if !t.addRow(h, healthCellSetter(h), "node", node.ID, "group", node.Group, "state", shared.GetState(),
			"mark", strings.Join(shared.GetMarks(), ", "), "sidecar", shared.GetSidecarVersion(),
			"links", strconv.Itoa(links), "names", strconv.Itoa(names),
			"replica", fsm.ReplicaName(session.Name.ReplicaID), "endpoint", detail.ExternalEndpoint) {
			return
		}
	}
}

// addLinkRows adds a row for each pair of groups that has a link, or should have one.
func (t *table) addLinkRows() {
	for a, b := range t.requestedGroupPairs() {
		if !t.matchesArgument("group", a, b) {
			continue
		}
		// The requested group goes into the first column, so that the rows are sorted by the other group.
		if naturalCompare(a, b) > 0 && t.arguments.Get("group") != a || t.arguments.Get("group") == b {
			a, b = b, a
		}
		link, state := &fsm.Link{}, fsm.LinkPending.String()
		if live, ok := t.view.LinkBetween(a, b); ok {
			link, state = live, live.Status.String()
		}
		h, detail := t.diagnosis.pairHealth(a, b), ""
		if worst := t.diagnosis.health().Link(a, b); worst != nil {
			detail = worst.Cause
		}
		finish := func(r row) { r["health"], r["traffic"] = h, t.diagnosis.trafficBetween(a, b) }
		order := "" // This hidden cell is filled only to sort by traffic.
		if t.sortColumn == "traffic" {
			order = trafficSortKey(t.diagnosis.trafficBetween(a, b))
		}
		if !t.addRow(h, finish, "a", a, "b", b, "state", state, "source", link.SourceNode, "dest", link.DestNode,
			"detail", detail, "id", link.ID, "traffic", order) {
			return
		}
	}
}

// requestedGroupPairs yields the pairs of linked groups for the node or segment that the URL arguments name.
// Without such an argument it yields all pairs that the topology links.
func (t *table) requestedGroupPairs() iter.Seq2[string, string] {
	edges := func(pairs [][2]string) iter.Seq2[string, string] {
		return func(yield func(string, string) bool) {
			for _, pair := range pairs {
				if !yield(pair[0], pair[1]) {
					return
				}
			}
		}
	}
	if segment, asked := t.requestedSegment(); asked {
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

func (t *table) addSegmentRows() {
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
			if isLinkApplied(t.view, edge[0], edge[1]) {
				working++
			}
			h = max(h, healthOf(t.diagnosis.health().Link(edge[0], edge[1])))
		}
		finish := func(r row) {
			r["applied"], r["members"] = working, truncateToMaxListed(slices.SortedFunc(slices.Values(segment.Groups), naturalCompare))
		}
		if !t.addRow(h, finish, "segment", segment.Name, "state", healthStates[h],
			"groups", strconv.Itoa(len(segment.Groups)), "links", strconv.Itoa(len(segment.Edges))) {
			return
		}
	}
}
