package diagnose

import (
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/fsm/topology"
)

// serviceWalk follows the first message of a session, which names a service and no instance. A node
// forwards it over any route of the service, except back where it came from, and delivers it only if
// there is no such route (protocol N10).
type serviceWalk struct {
	nextGroups       map[string][]string          // for each group, the neighbours that it has a route to, each once
	instancesByGroup map[string][]*fsm.NameRecord // by announcing group
	classesByGroup   map[string][]*fsm.NameRecord // oneNamePerClass, by announcing group
	announcingGroups map[string]bool              // the announcing groups, also those that a rule refuses
	longestPaths     map[[2]string][]string       // the longest onward path, by the hop (from, to) that a message has come over
	hasLoop          bool                         // a message can pass a link twice, which the invariants of the state exclude
	oneNamePerClass  []*fsm.NameRecord            // one instance for each distinct set of paths
	commonTreeRoot   string                       // if all instances are routed along one tree, to avoid loops: the group at its root
	// countNodes counts the nodes on the path that consists of before followed by path.
	countNodes func(before, path []string) int
}

// longestPath returns the longest path onward from a group, for a message that came from previous.
func (w *serviceWalk) longestPath(previous, group string) []string {
	step := [2]string{previous, group}
	if known, ok := w.longestPaths[step]; ok {
		w.hasLoop = w.hasLoop || known == nil
		return known
	}
	w.longestPaths[step] = nil // nil marks the step as in progress, to detect a loop
	var rest []string
	most, before := 0, slices.DeleteFunc([]string{previous, group}, func(g string) bool { return g == "" })
	for _, peer := range w.nextGroups[group] {
		if peer == previous {
			continue
		}
		path := w.longestPath(group, peer)
		if count := w.countNodes(before, path); rest == nil || count > most {
			rest, most = path, count
		}
	}
	w.longestPaths[step] = append([]string{group}, rest...)
	return w.longestPaths[step]
}

// copyCountingGroups returns a new walk that measures paths in groups instead of nodes, and so needs to read no link.
func (w *serviceWalk) copyCountingGroups() *serviceWalk {
	return &serviceWalk{nextGroups: w.nextGroups, longestPaths: map[[2]string][]string{}, countNodes: func(_, path []string) int { return len(path) }}
}

// maxGroupsPassed returns how many groups the first message of a session passes at most.
func (w *serviceWalk) maxGroupsPassed() (most int) {
	rough := w.copyCountingGroups()
	for group := range w.nextGroups {
		most = max(most, len(rough.longestPath("", group)))
	}
	return most
}

// servingGroups returns the groups whose instances get the sessions of a group, sorted.
func (w *serviceWalk) servingGroups(group string) []string {
	ends := slices.DeleteFunc(topology.Servers(w.nextGroups, group), func(end string) bool { return len(w.instancesByGroup[end]) == 0 })
	slices.Sort(ends)
	return slices.Compact(ends)
}

// instanceGroupsOnPath returns the groups with an instance that the first message of a session from a
// group can reach or pass, sorted.
func (w *serviceWalk) instanceGroupsOnPath(group string) (hosts []string) {
	rough := w.copyCountingGroups()
	rough.longestPath("", group)
	for step := range rough.longestPaths {
		if w.announcingGroups[step[1]] {
			hosts = append(hosts, step[1])
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// walkService gathers the routes of all instances of a service.
func (c *checker) walkService(name fsm.Name) *serviceWalk {
	w := &serviceWalk{
		nextGroups: map[string][]string{}, instancesByGroup: map[string][]*fsm.NameRecord{}, classesByGroup: map[string][]*fsm.NameRecord{},
		announcingGroups: map[string]bool{}, longestPaths: map[[2]string][]string{},
	}
	w.countNodes = func(before, path []string) int {
		path = slices.Concat(before, path)
		count, _, _ := c.countPathNodes(path, w.instancesByGroup[path[len(path)-1]])
		return count
	}
	classes, steps := map[fsm.Class]bool{}, map[[2]string]bool{}
	for record := range c.view.Instances(name) {
		class := c.view.ClassOf(record)
		for _, host := range class.Groups() {
			w.instancesByGroup[host] = append(w.instancesByGroup[host], record)
		}
		for _, group := range record.Groups() {
			w.announcingGroups[group] = true
		}
		if classes[class] {
			continue
		}
		classes[class], w.oneNamePerClass, w.commonTreeRoot = true, append(w.oneNamePerClass, record), c.view.SharedRoot(class)
		for _, host := range class.Groups() {
			w.classesByGroup[host] = append(w.classesByGroup[host], record)
		}
		paths := c.view.Paths(class)
		for from := range c.view.Groups() {
			for _, hop := range paths.Hops(from.Name) {
				if step := [2]string{from.Name, hop.Peer}; !steps[step] {
					steps[step], w.nextGroups[from.Name] = true, append(w.nextGroups[from.Name], hop.Peer)
				}
			}
		}
	}
	// A node has no route over a link that is down, so drop such hops. Do that only if the group has
	// another working next hop that does not route the service back to it, since only then no session
	// is lost.
	for from, peers := range w.nextGroups {
		down := func(peer string) bool {
			link, ok := c.view.LinkBetween(from, peer)
			return c.view.Blocked(from, peer) && (!ok || link.Status != fsm.LinkApplied)
		}
		if slices.ContainsFunc(peers, func(peer string) bool { return !down(peer) && !steps[[2]string{peer, from}] }) {
			w.nextGroups[from] = slices.DeleteFunc(peers, down)
		}
	}
	return w
}
