package topology

import "slices"

// A session needs a way there and a way back (protocol N10). Say that tenants a and b each have a
// segment with hub h, and a service runs in h and in a. Then h has a route to the instance in a, and
// passes the first messages of b's sessions on over it. But a has no route to b, so b gets no reply.
// That is a dead end, and the instance in h could have served b.

// DeadEnd is a caller whose sessions come to a server that has no way back.
type DeadEnd struct{ Caller, Server string }

// Reaches reports whether a group has a path without blocked pairs to the names of another.
func (g *Graph) Reaches(from, to string) bool {
	if from == to || g.Allowed(from, to) && !g.blocked.Has(from, to) {
		return true
	}
	path := g.Forest([]string{to}).Path(from, to)
	for i := 1; i < len(path); i++ {
		if g.blocked.Has(path[i-1], path[i]) {
			return false
		}
	}
	return path != nil
}

// replies is Reaches for a server that a caller has a path to. In one segment the answer is the
// same both ways, and the few forests of the servers cost less than those of all callers.
func (g *Graph) replies(server, caller string) bool {
	if g.SegmentCount() == 1 {
		return g.Reaches(caller, server)
	}
	return g.Reaches(server, caller)
}

// avoidDeadEnds takes the paths over blocked pairs from the callers that another instance can serve.
// It returns a dead end that remains for such a caller, if there is one. Each instance has one
// group, in the order of groups.
func (g *Graph) avoidDeadEnds(service Service, groups []string, all []instance) DeadEnd {
	served := map[string]bool{} // by caller; looked up only
	canBeServed := func(caller string) bool {
		if _, known := served[caller]; !known {
			served[caller] = false
			for i, goal := range groups {
				w := all[i][goal]
				if caller == goal || w[caller] != "" && g.distance(w, caller) < unreachable && g.replies(goal, caller) {
					served[caller] = true
					break
				}
			}
		}
		return served[caller]
	}
	onwards := map[string][]string{}
	for i, goal := range groups {
		whole, kept := all[i][goal], way{}
		for _, caller := range service.callers(whole) {
			at := caller
			for g.distance(whole, at) >= unreachable && !canBeServed(at) {
				at = whole[at]
			}
			if g.distance(whole, at) < unreachable {
				kept.copyPath(whole, caller)
			}
		}
		all[i] = instance{goal: kept}
		for from, to := range kept { // any order: each has a list of its own
			if !slices.Contains(onwards[from], to) {
				onwards[from] = append(onwards[from], to)
			}
		}
	}
	callers := way{}
	for from, peers := range onwards { // any order: each sets a place of its own
		callers[from] = peers[0]
	}
	for _, caller := range service.callers(callers) {
		for _, server := range servers(onwards, caller) {
			if !g.replies(server, caller) && canBeServed(caller) {
				return DeadEnd{Caller: caller, Server: server}
			}
		}
	}
	return DeadEnd{}
}

// servers returns the groups at which a caller's first messages end: they have no route but back.
func servers(onwards map[string][]string, caller string) (ends []string) {
	seen := map[[2]string]bool{}
	for queue := [][2]string{{"", caller}}; len(queue) > 0; queue = queue[1:] {
		previous, group, last := queue[0][0], queue[0][1], true
		for _, peer := range onwards[group] {
			step := [2]string{group, peer}
			if last = last && peer == previous; peer != previous && !seen[step] {
				seen[step], queue = true, append(queue, step)
			}
		}
		if last {
			ends = append(ends, group)
		}
	}
	return ends
}

// Alone reports whether a group is at most a leaf in a segment of two, and that pair is not blocked.
// An instance there makes no dead end: only its neighbour has a route to it.
func (g *Graph) Alone(group string) bool {
	for range g.blocked.Of(group) {
		return false
	}
	return !g.Branches(group) && !g.ReachesFar(group)
}

// CallsAnew returns the segments in which a group may be the first caller to meet a dead end. There
// are none if it is alone with a hub that has two more such tenants: wherever the hub passes a
// session on to, one of these meets that dead end too.
func (g *Graph) CallsAnew(group string) []Segment {
	if g.SegmentCount() == 1 {
		return nil // only a blocked pair makes a dead end there, and KeepsPaths knows of these
	}
	if hub := g.Neighbors(group); len(hub) == 1 && g.Alone(group) {
		var others []string
		for r := range g.of(hub[0]) {
			for peer := range g.graphOf(r.source).Neighbors(hub[0]) {
				if peer == group || !g.Alone(peer) {
					break
				}
				if others = append(others, peer); len(others) == 2 {
					return nil
				}
			}
		}
	}
	return g.segmentsOf(group)
}
