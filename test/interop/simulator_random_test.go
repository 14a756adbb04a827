//go:build interop

package interop_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
)

const sequenceLength = 40

var (
	drawnLinks = []string{"L", "M", "N"}
	drawnNames = []string{"x1", "x1", "x2", "x0", "y1"}
	// fleetShapes are the nodes of a random sequence. A node that is listed twice is drawn more often.
	fleetShapes = [][]string{{"b", "c"}, {"a1", "a1", "a2", "a2", "b"}, {"a1", "a1", "a2", "a3", "b"}}
)

// sequence draws steps. It avoids those whose result real nodes leave to chance or to a race, which
// test/README.md lists.
type sequence struct {
	random *rand.Rand
	nodes  []string
	links  map[string][2]string // the dialling and the accepting node of each link
	// routes are all that each node has been told to set since its last full state. It may have refused or deleted some.
	routes map[string][]string
	apps   map[string][]string
}

func randomSteps(seed uint64) (steps []string) {
	s := &sequence{
		random: rand.New(rand.NewPCG(seed, 0)), nodes: fleetShapes[seed%uint64(len(fleetShapes))],
		links: map[string][2]string{}, routes: map[string][]string{}, apps: map[string][]string{},
	}
	kinds := []func(id string) string{
		s.link, s.link, s.link, s.set, s.set, s.set, s.set, s.del, s.del, s.swap, s.full, s.up, s.up, s.leave, s.leave, s.endLink, s.reconnect,
	}
	for len(steps) < sequenceLength {
		if step := pick(s, kinds)(pick(s, s.nodes)); step != "" {
			steps = append(steps, step)
		}
	}
	// The answer to an empty full state names each route that the node still tracks. Without links, that changes nothing else.
	for _, linkID := range slices.Sorted(maps.Keys(s.links)) {
		steps = append(steps, "break "+linkID)
	}
	for _, id := range slices.Compact(slices.Clone(s.nodes)) {
		steps = append(steps, "full "+id)
	}
	return steps
}

func pick[T any](s *sequence, from []T) T { return from[s.random.IntN(len(from))] }

func (s *sequence) oneIn(n int) bool { return s.random.IntN(n) == 0 }

// linksOf returns the links that a node has dialled, and all its links.
func (s *sequence) linksOf(id string) (dialled, all []string) {
	for _, linkID := range drawnLinks {
		ends := s.links[linkID]
		if ends[0] == id {
			dialled = append(dialled, linkID)
		}
		if slices.Contains(ends[:], id) {
			all = append(all, linkID)
		}
	}
	return dialled, all
}

func (s *sequence) link(id string) string {
	linkID, to := pick(s, drawnLinks), pick(s, s.nodes)
	if _, taken := s.links[linkID]; taken || groupOf(to) == groupOf(id) {
		return ""
	}
	s.links[linkID] = [2]string{id, to}
	if len(s.routes[id]) == 0 && s.oneIn(2) {
		dialled, _ := s.linksOf(id)
		return strings.Replace(fmt.Sprintf("full %s %s", id, strings.Join(dialled, " ")), linkID, linkID+":"+to, 1)
	}
	return fmt.Sprintf("link %s %s %s", id, linkID, to)
}

// newRoute draws a route for a node that has a link, and notes it.
func (s *sequence) newRoute(id string) string {
	_, links := s.linksOf(id)
	if len(links) == 0 {
		return ""
	}
	route := pick(s, drawnNames) + pick(s, []string{"", "", "p"}) + ">" + pick(s, links)
	s.routes[id] = append(s.routes[id], route)
	return route
}

func (s *sequence) set(id string) string {
	if route := s.newRoute(id); route != "" {
		return fmt.Sprintf("set %s %s", id, route)
	}
	return ""
}

func (s *sequence) del(id string) string {
	if len(s.routes[id]) == 0 {
		return ""
	}
	return fmt.Sprintf("del %s %s", id, pick(s, s.routes[id]))
}

// swap pins a route.
func (s *sequence) swap(id string) string {
	if len(s.routes[id]) == 0 {
		return ""
	}
	plain := strings.Replace(pick(s, s.routes[id]), "p>", ">", 1)
	pinned := strings.Replace(plain, ">", "p>", 1)
	s.routes[id] = append(s.routes[id], pinned)
	return fmt.Sprintf("swap %s %s %s", id, pinned, plain)
}

// full keeps the links. It is for a node without peers, since a full state changes routes in any order.
// It adds one route at most, so that a service's first text is certain.
func (s *sequence) full(id string) string {
	dialled, links := s.linksOf(id)
	if groupOf(id) == "a" || len(links) == 0 {
		return ""
	}
	s.routes[id] = nil
	return strings.Join(slices.Concat([]string{"full", id}, dialled, []string{s.newRoute(id)}), " ")
}

func (s *sequence) up(id string) string {
	name := pick(s, drawnNames)
	s.apps[id] = append(s.apps[id], name)
	return fmt.Sprintf("up %s %s", id, name)
}

func (s *sequence) leave(id string) string {
	if len(s.apps[id]) == 0 {
		return ""
	}
	at := s.random.IntN(len(s.apps[id]))
	step := fmt.Sprintf("%s %s %s", pick(s, []string{"down", "gone"}), id, s.apps[id][at])
	s.apps[id] = slices.Delete(s.apps[id], at, at+1)
	return step
}

func (s *sequence) endLink(id string) string {
	_, links := s.linksOf(id)
	if len(links) == 0 {
		return ""
	}
	linkID := pick(s, links)
	if s.oneIn(2) {
		delete(s.links, linkID)
		return "break " + linkID
	}
	if s.links[linkID][0] == id {
		delete(s.links, linkID)
	}
	return fmt.Sprintf("unlink %s %s", id, linkID)
}

// reconnect is for a node that has dialled no link. Such a link would end, and its withdrawals may be lost.
func (s *sequence) reconnect(id string) string {
	if dialled, _ := s.linksOf(id); len(dialled) > 0 || s.oneIn(2) {
		return ""
	}
	return "reconnect " + id
}
