package diagnose

import (
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// maxPathNodes is how many nodes a message passes before its time to live runs out.
	maxPathNodes = 6
	// maxGoals bounds how many groups of one channel are checked for paths that are too long.
	maxGoals = 4
)

// longPath finds one path of a class of names that is too long.
func (c *checker) longPath(class *fsm.NameClass) *Finding {
	forest := c.view.Paths(class.Class)
	for _, goal := range atMost(class.Groups, maxGoals) {
		for group := range c.view.Groups() {
			if f := c.tooLong("messages", forest.Path(group.Name, goal), class.Records); f != nil {
				return f
			}
		}
	}
	return nil
}

// longSession finds a way on which the first message of a session passes too many nodes. That message
// goes on from instance to instance, so its way can be longer than the path to any one of them.
func (c *checker) longSession(w *serviceWalk, way []string) *Finding {
	f := c.tooLong("first messages of sessions", way, w.hosts[way[len(way)-1]])
	if len(w.classes) < 2 || w.circles || f == nil {
		return nil
	}
	f.Subject = ofService(fsm.ServiceOf(w.classes[0].Name))
	f.Remedy += ", or use prefer: nearest"
	return f
}

// tooLong finds that messages over a path of groups would pass too many nodes on their way to one of
// some names. Its subject is the group that they do not reach.
func (c *checker) tooLong(messages string, path []string, records []*fsm.NameRecord) *Finding {
	if 2*len(path) <= maxPathNodes { // A group takes two nodes at most.
		return nil
	}
	count, first, record := c.nodesOn(path, records)
	if count == 0 {
		return nil // The link is the trouble.
	}
	from := "group " + path[0]
	if group, ok := c.view.Group(path[0]); ok && group.Present > 1 && count <= maxPathNodes {
		count, from = count+1, "the peers of node "+first
	}
	if count <= maxPathNodes {
		return nil
	}
	return aboutGroup(slimcppb.Reason_REASON_PATH_TOO_LONG, path[len(path)-1], "%s from %s to %v would pass %d nodes (%s), and a message passes %d at most",
		messages, from, record.Name, count, strings.Join(path, " → "), maxPathNodes).in(path...).withRemedy("link the groups more directly")
}

// nodesOn counts the nodes that a message passes from the first gateway of a path to the farthest
// of some names, and returns that gateway and that name. The count is 0 if a link lacks an end.
func (c *checker) nodesOn(path []string, records []*fsm.NameRecord) (count int, first string, farthest *fsm.NameRecord) {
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
