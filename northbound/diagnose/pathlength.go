package diagnose

import (
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// maxCheckedDestinations bounds how many groups of one channel are checked for paths that are too long.
const maxCheckedDestinations = 4

// checkNameClassPathLength returns a finding for the first path with too many nodes, among the paths
// that a class of names shares.
func (c *checker) checkNameClassPathLength(class *fsm.NameClass) *Finding {
	forest := c.view.Paths(class.Class)
	for _, goal := range atMost(class.Groups, maxCheckedDestinations) {
		for group := range c.view.Groups() {
			if f := c.checkPathLength("messages", forest.Path(group.Name, goal), class.Records); f != nil {
				return f
			}
		}
	}
	return nil
}

// checkFirstMessagePathLength returns a finding if the first message of a session would pass too many
// nodes on a path. That message has no instance id, and may be forwarded past one instance to the next,
// so its path can be longer than the path to any one instance.
func (c *checker) checkFirstMessagePathLength(w *serviceWalk, path []string) *Finding {
	f := c.checkPathLength("first messages of sessions", path, w.instancesByGroup[path[len(path)-1]])
	if len(w.oneNamePerClass) < 2 || w.hasLoop || f == nil {
		return nil
	}
	f.Subject = serviceSubject(fsm.ServiceOf(w.oneNamePerClass[0].Name))
	f.Remedy += ", or use prefer: nearest"
	return f
}

// checkPathLength returns a finding if messages over a path of groups would pass too many nodes before
// they reach one of the names in records. The finding's subject is the group that they do not reach.
func (c *checker) checkPathLength(messages string, path []string, records []*fsm.NameRecord) *Finding {
	if 2*len(path) <= fsm.MaxPathNodes { // A message passes at most two nodes in each group.
		return nil
	}
	count, first, record := c.countPathNodes(path, records)
	if count == 0 {
		return nil // A link of the path is missing or lacks an end, which is a different fault.
	}
	from := "group " + path[0]
	if group, ok := c.view.Group(path[0]); ok && group.Present > 1 && count <= fsm.MaxPathNodes {
		count, from = count+1, "the peers of node "+first
	}
	if count <= fsm.MaxPathNodes || slices.ContainsFunc(path, c.isReturning) {
		return nil
	}
	return groupFinding(slimcppb.Reason_REASON_PATH_TOO_LONG, path[len(path)-1], "%s from %s to %v would pass %d nodes (%s), and a message passes %d at most",
		messages, from, record.Name, count, strings.Join(path, " → "), fsm.MaxPathNodes).
		withGroups(path...).withRemedy("link the groups more directly")
}

// countPathNodes counts the nodes that a message passes from the first gateway of a path to the
// farthest of the names in records, and returns that gateway and that name. The count is 0 if a link is
// missing, or no node has claimed its accepting end.
func (c *checker) countPathNodes(path []string, records []*fsm.NameRecord) (count int, first string, farthest *fsm.NameRecord) {
	var nodes []string
	for i := range len(path) - 1 {
		link, ok := c.view.LinkBetween(path[i], path[i+1])
		if !ok || link.DestNode == "" {
			return 0, "", nil
		}
		nodes = append(nodes, link.End(path[i]), link.End(path[i+1]))
	}
	if nodes = slices.Compact(nodes); len(nodes) == 0 || len(records) == 0 {
		return 0, "", nil
	}
	if at := slices.IndexFunc(records, func(record *fsm.NameRecord) bool {
		return !slices.ContainsFunc(record.Announcers, func(a fsm.Announcer) bool { return a.NodeID == nodes[len(nodes)-1] })
	}); at >= 0 {
		return len(nodes) + 1, nodes[0], records[at]
	}
	return len(nodes), nodes[0], records[0]
}

// isReturning reports whether a node of a group has just registered, and a link of that group is not up
// yet. Paths then take detours for a moment, which say nothing about the topology.
func (c *checker) isReturning(group string) bool {
	hasJustRegistered := func(node *fsm.Node) bool {
		session, connected := node.CommandSession()
		return connected && c.isRecent(session.RegisteredAt)
	}
	if !c.view.AnyMember(group, hasJustRegistered) {
		return false
	}
	for peer := range c.view.LinkedGroups(group) {
		if link, ok := c.view.LinkBetween(group, peer); ok && link.Status != fsm.LinkApplied {
			return true
		}
	}
	return false
}
