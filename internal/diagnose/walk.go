package diagnose

import (
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/fsm/topology"
)

// serviceWalk follows the first message of a session, which names no instance: a node passes it
// over any route of the service, except back, and delivers it only if there is none (protocol N10).
type serviceWalk struct {
	onwards map[string][]string          // by group, each peer once
	hosts   map[string][]*fsm.NameRecord // by announcing group
	takers  map[string]bool              // the announcing groups, also those that a rule refuses
	longest map[[2]string][]string       // by the link that a message has come over
	circles bool                         // a message can come over a link twice, as it may before schema 5
	classes []*fsm.NameRecord            // one name of each class
	root    string                       // of the tree that the instances share, if they do
	// nodes counts the nodes on a way that is given in two parts.
	nodes func(before, way []string) int
}

// follow returns the longest way on from a group.
func (w *serviceWalk) follow(previous, group string) []string {
	step := [2]string{previous, group}
	if known, ok := w.longest[step]; ok {
		w.circles = w.circles || known == nil
		return known
	}
	w.longest[step] = nil // until the ways on from here are known
	var rest []string
	most, before := 0, slices.DeleteFunc([]string{previous, group}, func(g string) bool { return g == "" })
	for _, peer := range w.onwards[group] {
		if peer == previous {
			continue
		}
		way := w.follow(group, peer)
		if count := w.nodes(before, way); rest == nil || count > most {
			rest, most = way, count
		}
	}
	w.longest[step] = append([]string{group}, rest...)
	return w.longest[step]
}

// rough returns a new walk that counts groups. That needs no look at a link.
func (w *serviceWalk) rough() *serviceWalk {
	return &serviceWalk{onwards: w.onwards, longest: map[[2]string][]string{}, nodes: func(_, way []string) int { return len(way) }}
}

// mostGroups returns how many groups a first message passes at most.
func (w *serviceWalk) mostGroups() (most int) {
	rough := w.rough()
	for group := range w.onwards {
		most = max(most, len(rough.follow("", group)))
	}
	return most
}

// servers returns the groups whose instances get the sessions of a group, in order.
func (w *serviceWalk) servers(group string) []string {
	ends := slices.DeleteFunc(topology.Servers(w.onwards, group), func(end string) bool { return len(w.hosts[end]) == 0 })
	slices.Sort(ends)
	return slices.Compact(ends)
}

// passed returns the groups with an instance that the first messages of a group come to, in order.
func (w *serviceWalk) passed(group string) (hosts []string) {
	rough := w.rough()
	rough.follow("", group)
	for step := range rough.longest {
		if w.takers[step[1]] {
			hosts = append(hosts, step[1])
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// walkService gathers the routes of all instances of a service.
func (c *checker) walkService(name fsm.Name) *serviceWalk {
	w := &serviceWalk{
		onwards: map[string][]string{}, hosts: map[string][]*fsm.NameRecord{}, takers: map[string]bool{}, longest: map[[2]string][]string{},
	}
	w.nodes = func(before, way []string) int {
		way = slices.Concat(before, way)
		count, _, _ := c.nodesOn(way, w.hosts[way[len(way)-1]])
		return count
	}
	classes, steps := map[fsm.Class]bool{}, map[[2]string]bool{}
	for record := range c.view.Instances(name) {
		class := c.view.ClassOf(record)
		for _, host := range class.Groups() {
			w.hosts[host] = append(w.hosts[host], record)
		}
		for _, group := range record.Groups() {
			w.takers[group] = true
		}
		if classes[class] {
			continue
		}
		classes[class], w.classes, w.root = true, append(w.classes, record), c.view.SharedRoot(class)
		paths := c.view.Paths(class)
		for from := range c.view.Groups() {
			for _, hop := range paths.Hops(from.Name) {
				if step := [2]string{from.Name, hop.Peer}; !steps[step] {
					steps[step], w.onwards[from.Name] = true, append(w.onwards[from.Name], hop.Peer)
				}
			}
		}
	}
	// A node has no route over a link that is down. That costs no session if the group has a way on
	// over which no message comes.
	for from, peers := range w.onwards {
		down := func(peer string) bool {
			link, ok := c.view.LinkBetween(from, peer)
			return c.view.Blocked(from, peer) && (!ok || link.Status != fsm.LinkApplied)
		}
		if slices.ContainsFunc(peers, func(peer string) bool { return !down(peer) && !steps[[2]string{peer, from}] }) {
			w.onwards[from] = slices.DeleteFunc(peers, down)
		}
	}
	return w
}
