package topology

import (
	"maps"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/spt"
)

// The first message of a session names no instance. A node forwards it over any route of the service,
// except back where it came from, and prefers any link over a locally connected application. So the
// trees of all instances together must not form a cycle (protocol N10).

const (
	// maxLayoutHops is the maximum size of a graph's cache of the paths of services (Layout), counted
	// in hops and forests.
	maxLayoutHops = 2 << 20
	// maxRepairAttempts bounds two costly steps for one service: for how many instances the routes that
	// one common tree lacks are added back, and for how many callers the routes to instances that
	// cannot reply are removed. Each attempt visits all routes of the service.
	maxRepairAttempts = 16
	// awayBit and unreachableBit are added to a distance as penalties. Both exceed any number of links.
	awayBit, unreachableBit = 1 << 29, 1 << 30
)

// Service describes where the instances of a service are, and which groups are to reach them.
type Service struct {
	// Sites has the distinct lists of groups that announce an instance of the service. Within a list
	// the oldest announcer comes first, and the lists are sorted.
	Sites [][]string
	// Root is the preferred root if all instances must share one tree of paths to avoid a loop. It is
	// used only if that group has an instance.
	Root string
	// Nearest gives a group routes only to the instances that are fewest links away.
	Nearest bool
	// Away is true for a group in which the nodes of all instances have long been without a stream.
	Away map[string]bool
	// Replies is true if callers must not be routed to instances whose path back is blocked.
	Replies bool
	// Limited is true if only the groups in Audience, and the groups on their paths, get routes.
	Limited  bool
	Audience []string
}

// callers returns the sorted groups that may call the service: the audience, or else every group that
// has a next hop.
func (s Service) callers(hops nextHops) []string {
	if s.Limited {
		return s.Audience
	}
	return slices.Sorted(maps.Keys(hops))
}

// Layout has the paths to all instances of one service, computed together so that they form no loop.
type Layout struct {
	forests map[string]*Forest // by the list of announcing groups, joined into one string
	// Root is the root of the tree that the instances share, or "" if each has its own tree.
	Root string
	// UnanswerableCaller maps the group of an instance to a calling group that it has no path back to, if routes to
	// the instance were removed so that this caller does not reach it.
	UnanswerableCaller map[string]string
}

// Forest returns the forest of the instances that these groups announce.
func (l *Layout) Forest(site []string) *Forest {
	if forest, ok := l.forests[strings.Join(site, "\x00")]; ok {
		return forest
	}
	return &Forest{}
}

// Layout returns the paths of a service's instances, from a cache. key must be comparable and must
// identify the service that describe returns. describe is called only on a cache miss.
func (g *Graph) Layout(key any, describe func() Service) *Layout {
	g.layoutMu.Lock()
	defer g.layoutMu.Unlock()
	if cached, ok := g.layouts[key]; ok {
		return cached
	}
	if g.layouts == nil || g.layoutCacheSize > maxLayoutHops {
		g.layouts, g.layoutCacheSize = map[any]*Layout{}, 0
	}
	built := g.buildLayout(describe())
	g.layouts[key] = built
	for _, forest := range built.forests { // any order: it is a sum
		g.layoutCacheSize += 1 + len(forest.hops)
	}
	return built
}

// nextHops has the paths to one group: it maps each group with a route to its next hop.
type nextHops map[string]string

// instancePaths maps each group that announces an instance to the paths that lead to that group.
type instancePaths map[string]nextHops

func (g *Graph) buildLayout(service Service) *Layout {
	groups := slices.Compact(slices.Sorted(slices.Values(slices.Concat(service.Sites...))))
	sites := service.Sites
	if service.Nearest { // compute the shortest path to each announcing group, not the path through the oldest one
		sites = slices.Collect(slices.Chunk(groups, 1))
	}
	own := make([]instancePaths, len(sites))
	for i, site := range sites {
		own[i] = g.Forest(site).toInstancePaths()
	}
	layout := &Layout{forests: map[string]*Forest{}}
	chosen := g.selectRoutes(service, groups, own)
	if len(sites) > 1 && routesCanLoop(chosen) {
		order := slices.Clone(groups)
		if at := slices.Index(order, service.Root); at > 0 {
			order = slices.Insert(slices.Delete(order, at, at+1), 0, service.Root)
		}
		order = g.bypassed.sortBestFirst(order)
		layout.Root, chosen = order[0], g.selectRoutes(service, groups, g.routeOverSharedTree(order, sites, own))
	}
	// Routes to instances that cannot reply are kept if several groups announce one instance: the name
	// may be a channel, which needs every route.
	if service.Replies && !service.Nearest && !slices.ContainsFunc(sites, func(site []string) bool { return len(site) > 1 }) {
		layout.UnanswerableCaller = g.avoidDeadEnds(service, groups, chosen)
	}
	for i, site := range service.Sites {
		paths := instancePaths{}
		for _, group := range site {
			if service.Nearest {
				i, _ = slices.BinarySearch(groups, group)
			}
			paths[group] = chosen[i][group]
		}
		layout.forests[strings.Join(site, "\x00")] = paths.toForest()
	}
	return layout
}

// selectRoutes keeps only the routes that the rule for the service allows: those from the groups in
// Audience, and with Nearest those to each caller's nearest instances. groups are the sorted groups
// that have an instance.
func (g *Graph) selectRoutes(service Service, groups []string, all []instancePaths) []instancePaths {
	if !service.Limited && !service.Nearest {
		return all
	}
	nearest := map[string]int{} // best rank by caller; never iterated
	if service.Nearest {
		for _, group := range groups {
			nearest[group] = g.rankInstance(service, nil, group, group)
		}
		for i, goal := range groups {
			for caller := range all[i][goal] { // any order: it is a minimum
				rank := g.rankInstance(service, all[i][goal], caller, goal)
				if known, ok := nearest[caller]; !ok || rank < known {
					nearest[caller] = rank
				}
			}
		}
	}
	chosen := make([]instancePaths, len(all))
	for i, paths := range all {
		chosen[i] = instancePaths{}
		for goal, whole := range paths { // any order: each iteration sets its own key
			kept := nextHops{}
			for _, caller := range service.callers(whole) {
				if !service.Nearest || g.rankInstance(service, whole, caller, goal) == nearest[caller] {
					kept.copyPath(whole, caller)
				}
			}
			chosen[i][goal] = kept
		}
	}
	return chosen
}

// rankInstance returns the distance from a caller to the instances in the group goal; lower is better.
// An instance whose node is away (long disconnected) may still work, so it ranks after all healthy
// ones, and before those that cannot be reached or cannot reply.
func (g *Graph) rankInstance(service Service, hops nextHops, caller, goal string) int {
	rank := g.distance(hops, caller)
	if service.Away[goal] {
		rank |= awayBit
	}
	if service.Replies && hops[caller] != "" && !g.canReply(goal, caller) {
		rank |= unreachableBit
	}
	return rank
}

// distance counts the links of a path. A blocked pair counts as more than any number of links, so that
// a reachable instance is always nearer than an unreachable one.
func (g *Graph) distance(hops nextHops, from string) (links int) {
	for ; hops[from] != ""; from = hops[from] {
		if links++; g.blocked.Has(from, hops[from]) {
			links |= unreachableBit
		}
	}
	return links
}

// copyPath copies from other the path that begins at the group from.
func (hops nextHops) copyPath(other nextHops, from string) {
	for ; other[from] != "" && hops[from] == ""; from = other[from] {
		hops[from] = other[from]
	}
}

// routeOverSharedTree replaces the instances' own paths by paths over one common forest of all their
// groups, which has no loop. An instance uses only those paths of the forest that stay within its
// segments. A caller without such a path keeps its own path, unless that closes a cycle.
func (g *Graph) routeOverSharedTree(groups []string, sites [][]string, own []instancePaths) []instancePaths {
	tree := g.Forest(groups).toInstancePaths()
	shared := make([]instancePaths, len(sites))
	for i, site := range sites {
		inside := g.segmentEdgeFilter(site)
		shared[i] = instancePaths{}
		for _, goal := range site {
			kept := nextHops{}
			for caller := range own[i][goal] { // any order: each adds a path of the same tree
				at := caller
				for own[i][goal][at] != "" && inside(at, tree[goal][at]) {
					at = tree[goal][at]
				}
				if at == goal {
					kept.copyPath(tree[goal], caller)
				}
			}
			shared[i][goal] = kept
		}
	}
	repairs := 0
	for i, site := range sites {
		goal := site[0]
		kept := shared[i][goal]
		// An instance that several groups announce keeps only the paths of the common tree: it may be a
		// channel, whose messages would arrive twice over two trees.
		if len(site) > 1 || len(kept) == len(own[i][goal]) || repairs == maxRepairAttempts {
			continue
		}
		repairs++
		shared[i][goal] = maps.Clone(own[i][goal])
		maps.Copy(shared[i][goal], kept)
		if routesCanLoop(shared) {
			shared[i][goal] = kept
		}
	}
	return shared
}

// segmentEdgeFilter returns a function that reports whether an edge lies in the same connected
// component of some segment as one of the groups.
func (g *Graph) segmentEdgeFilter(groups []string) func(a, b string) bool {
	var graphs []*spt.Graph
	var trees []*spt.Tree
	for _, segment := range g.segmentsOf(groups...) {
		first := len(trees)
		for _, group := range groups {
			if segment.Graph.HasEdges(group) && !slices.ContainsFunc(trees[first:], func(t *spt.Tree) bool { return t.Reached(group) }) {
				tree, _ := segment.Graph.Tree(group)
				graphs, trees = append(graphs, segment.Graph), append(trees, tree)
			}
		}
	}
	return func(a, b string) bool {
		for i, tree := range trees {
			if tree.Reached(a) && graphs[i].Adjacent(a, b) {
				return true
			}
		}
		return false
	}
}

// routesCanLoop reports whether a message can pass the same link twice, if it may take the route of any
// instance but never goes straight back.
func routesCanLoop(instances []instancePaths) bool {
	const unseen, onPath, ends = 0, 1, 2
	state := map[[2]string]int{}
	onwards := map[string][]string{}
	for _, paths := range instances {
		for _, hops := range paths { // any order: the answer is the same
			for from, to := range hops { // any order: the answer is the same
				if _, known := state[[2]string{from, to}]; !known {
					state[[2]string{from, to}] = unseen
					onwards[from] = append(onwards[from], to)
				}
			}
		}
	}
	var returns func(from, to string) bool
	returns = func(from, to string) bool {
		step := [2]string{from, to}
		if state[step] != unseen {
			return state[step] == onPath
		}
		state[step] = onPath
		if slices.ContainsFunc(onwards[to], func(next string) bool { return next != from && returns(to, next) }) {
			return true
		}
		state[step] = ends
		return false
	}
	for step := range state { // any order: the answer is the same
		if returns(step[0], step[1]) {
			return true
		}
	}
	return false
}

// toInstancePaths converts a forest to next hops, by the announcing group that they lead to.
func (f *Forest) toInstancePaths() instancePaths {
	paths := instancePaths{}
	for from, hops := range f.hops { // any order: each iteration sets its own key
		for _, hop := range hops {
			for _, goal := range hop.Groups {
				if paths[goal] == nil {
					paths[goal] = nextHops{}
				}
				paths[goal][from] = hop.Peer
			}
		}
	}
	return paths
}

// toForest is the inverse of Forest.toInstancePaths.
func (paths instancePaths) toForest() *Forest {
	goals := map[[2]string][]string{}
	for _, goal := range slices.Sorted(maps.Keys(paths)) {
		for from, to := range paths[goal] { // any order: each iteration sets its own key
			goals[[2]string{from, to}] = append(goals[[2]string{from, to}], goal)
		}
	}
	f := &Forest{hops: map[string][]Hop{}}
	for step, groups := range goals { // any order: the lists are sorted below
		f.hops[step[0]] = append(f.hops[step[0]], Hop{Peer: step[1], Groups: groups})
	}
	f.sortHops()
	return f
}
