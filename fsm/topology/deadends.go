package topology

import "slices"

// A session needs a path to the instance and a path back (protocol N10). Say that tenants c and e each
// have a segment with the hubs a and b, and a service runs in both hubs. Now e loses its link with a.
// Its first messages reach b, which forwards them through c to a. But a has no path back to e. That is
// a dead end, and b could have served e. So b loses its route to the instance in a.
//
// Segments alone can make a dead end too. Such a dead end stays: the name may belong to clients, which
// nobody calls, and whose replies need every route.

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

// canReply reports whether the group server has a path back to a caller that reaches it, without
// passing a blocked pair. With one segment the result is the same in both directions. The path to the
// server is then checked, since computing the paths to a few servers is cheaper than those to all
// callers.
func (g *Graph) canReply(server, caller string) bool {
	if g.SegmentCount() == 1 {
		return g.Reaches(caller, server)
	}
	return g.Reaches(server, caller)
}

// avoidDeadEnds removes routes to instances that cannot reply because a link on the path back does not
// work. all[i] has the paths to the instance in groups[i]. If an instance loses working routes that
// way, the result maps its group to a caller that it could not reply to.
func (g *Graph) avoidDeadEnds(service Service, groups []string, all []instancePaths) map[string]string {
	g.dropBlockedPaths(service, groups, all)
	if !g.HasBorders() {
		return nil // with one segment and no guard, every remaining path also works in reverse
	}
	onwards, unanswerable, repairs := nextPeersOf(groups, all), map[string]string{}, 0
	for _, caller := range service.callers(anyNextHops(onwards)) {
		answers := func(group string) bool { return slices.Contains(groups, group) && g.Reaches(group, caller) }
		cutOff := func(group string) bool {
			return !g.Reaches(group, caller) && g.Forest([]string{caller}).Path(group, caller) != nil
		}
		if !slices.ContainsFunc(Servers(onwards, caller), cutOff) {
			continue
		}
		tried := slices.Clone(all)
		for i, goal := range groups {
			if cutOff(goal) {
				tried[i] = instancePaths{goal: all[i][goal].pathsAvoiding(service, answers)}
			}
		}
		// The routes are removed only if every instance that the caller then reaches can reply.
		after := nextPeersOf(groups, tried)
		if !slices.ContainsFunc(Servers(after, caller), func(end string) bool { return !answers(end) }) {
			for i, goal := range groups {
				if len(tried[i][goal]) < len(all[i][goal]) {
					all[i], unanswerable[goal] = tried[i], caller
				}
			}
			onwards = after
		}
		if repairs++; repairs == maxRepairAttempts {
			break
		}
	}
	return unanswerable
}

// dropBlockedPaths removes a caller's path to an instance if it passes a link that does not work (a
// blocked pair), and another instance can serve that caller.
func (g *Graph) dropBlockedPaths(service Service, groups []string, all []instancePaths) {
	served := map[string]bool{} // by caller; never iterated
	canBeServed := func(caller string) bool {
		if _, known := served[caller]; !known {
			served[caller] = false
			for i, goal := range groups {
				hops := all[i][goal]
				if caller == goal || hops[caller] != "" && g.distance(hops, caller) < unreachableBit && g.canReply(goal, caller) {
					served[caller] = true
					break
				}
			}
		}
		return served[caller]
	}
	for i, goal := range groups {
		whole, kept := all[i][goal], nextHops{}
		for _, caller := range service.callers(whole) {
			at := caller
			for g.distance(whole, at) >= unreachableBit && !canBeServed(at) {
				at = whole[at]
			}
			if g.distance(whole, at) < unreachableBit {
				kept.copyPath(whole, caller)
			}
		}
		all[i] = instancePaths{goal: kept}
	}
}

// pathsAvoiding returns the paths of a service's callers that neither begin at nor pass a group for
// which avoided is true.
func (hops nextHops) pathsAvoiding(service Service, avoided func(group string) bool) nextHops {
	kept := nextHops{}
	for _, caller := range service.callers(hops) {
		at := caller
		for hops[at] != "" && !avoided(at) {
			at = hops[at]
		}
		if hops[at] == "" {
			kept.copyPath(hops, caller)
		}
	}
	return kept
}

// nextPeersOf returns, for each group, the peers to which it routes any instance of the service.
func nextPeersOf(groups []string, all []instancePaths) map[string][]string {
	onwards := map[string][]string{}
	for i, goal := range groups {
		for from, to := range all[i][goal] { // any order: each group has its own list
			if !slices.Contains(onwards[from], to) {
				onwards[from] = append(onwards[from], to)
			}
		}
	}
	return onwards
}

// anyNextHops returns one next hop for each group that has a route.
func anyNextHops(onwards map[string][]string) nextHops {
	hops := nextHops{}
	for from, peers := range onwards { // any order: each iteration sets its own key
		hops[from] = peers[0]
	}
	return hops
}

// Servers returns the groups at which the first message of a caller's session can end up, because they
// have no route for it except back to where it came from. onwards has, for each group, the neighbours
// to which it routes any instance of the service.
func Servers(onwards map[string][]string, caller string) (ends []string) {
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

// Alone reports whether a group has at most one edge, in a segment of just two groups, and that edge is
// not blocked. An instance in such a group can reply to every caller, since only its neighbour has a
// route to it.
func (g *Graph) Alone(group string) bool {
	for range g.blocked.Of(group) {
		return false
	}
	return !g.Branches(group) && !g.ReachesFar(group)
}
