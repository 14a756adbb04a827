package siblings

import (
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
)

// A node whose first route of a service was pinned lists the service with the pin's suffix, and sends the
// hashes of that text to a sibling that connects (protocol E19). That sibling then has no route to the
// service. Its list looks like that of a sibling which has one, so the finding is about the node itself.

// namesWithPinnedText returns the names that a node offers to its peers, and lists with the pin's suffix.
func namesWithPinnedText(entries []*controllerpb.RouteEntry) (names []fsm.Name) {
	isOffered := func(over *controllerpb.ConnectionEntry) bool { return !isPeer(over) }
	for _, entry := range entries {
		if !fsm.IsPinnedName(entry.GetName()) || !slices.ContainsFunc(entry.GetConnections(), isOffered) {
			continue
		}
		if name, err := fsm.ParseName(entry.GetName()); err == nil {
			names = append(names, name)
		}
	}
	return names
}

// addNodesWithPinnedText adds to suspects the nodes that have lately listed a pinned text, or have that
// finding. The result is sorted.
func (l *groupPoll) addNodesWithPinnedText(suspects []string) []string {
	for _, id := range l.connectedNodes() {
		if node, _ := l.view.Node(id); node.ListsPinnedText() || slices.Contains(l.nodesWithPinnedText, id) {
			suspects = append(suspects, id)
		}
	}
	slices.Sort(suspects)
	return slices.Compact(suspects)
}

// pinnedTextFaults returns the names with a pinned text in a node's full route list, in the form of
// fsm.Node.ListsPinnedText. It returns nil if there are none, or if the node has no sibling.
func (l *groupPoll) pinnedTextFaults(nodeID string, entries []*controllerpb.RouteEntry) *nodeFaults {
	names := namesWithPinnedText(entries)
	if group, ok := l.view.Group(l.group); !ok || group.Nodes < 2 || len(names) == 0 {
		return nil
	}
	f := &nodeFaults{missing: faultyRoutes{}, stale: faultyRoutes{}}
	for _, name := range names {
		f.stale[name] = []string{nodeID}
	}
	return f
}
