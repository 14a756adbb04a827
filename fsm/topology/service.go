package topology

import (
	"maps"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/spt"
)

// The first message of a session names no instance. A node passes it over any route of the
// service, except back where it came from, and prefers a route to an application next door. So the
// trees of all instances together must not form a circle (protocol N10).

const (
	// maxLayoutHops bounds the cache of layouts, in hops and forests.
	maxLayoutHops = 2 << 20
	// maxRepairs bounds how many instances of a service are tried with routes beside the shared
	// tree, and for how many callers a dead end is closed. Each attempt costs all routes of the service.
	maxRepairs = 16
	// farAway and unreachable are bits of a distance, above any number of links.
	farAway, unreachable = 1 << 29, 1 << 30
)

// Service says where the instances of a service are, and who is to reach them.
type Service struct {
	// Sites are the lists of groups that announce an instance, each the oldest first. They are in order.
	Sites [][]string
	// Root is the group at which a shared tree begins, if it has an instance.
	Root string
	// Nearest gives a group routes only to the instances that are fewest links away.
	Nearest bool
	// Away says of a group that the nodes of all its instances have long been without a stream.
	Away map[string]bool
	// Replies keeps sessions away from instances whose way back is blocked.
	Replies bool
	// Limited gives routes only to the groups of the Audience, and to those on their way.
	Limited  bool
	Audience []string
}

// callers returns the groups that may use a way, in order.
func (s Service) callers(w way) []string {
	if s.Limited {
		return s.Audience
	}
	return slices.Sorted(maps.Keys(w))
}

// Layout has the forests of a service's instances.
type Layout struct {
	forests map[string]*Forest // by site
	// Root is the first group of the tree that the instances share; empty if each has its own.
	Root string
	// Spared has, by the group of an instance, a caller that it cannot answer, and for whose sake it
	// has lost routes.
	Spared map[string]string
}

// Forest returns the forest of the instances that these groups announce.
func (l *Layout) Forest(site []string) *Forest {
	if forest, ok := l.forests[strings.Join(site, "\x00")]; ok {
		return forest
	}
	return &Forest{}
}

// Layout returns the layout of a service. The key, which must be comparable, stands for what
// describe returns, so that a layout which is known costs one lookup.
func (g *Graph) Layout(key any, describe func() Service) *Layout {
	g.layoutMu.Lock()
	defer g.layoutMu.Unlock()
	if cached, ok := g.layouts[key]; ok {
		return cached
	}
	if g.layouts == nil || g.layoutHops > maxLayoutHops {
		g.layouts, g.layoutHops = map[any]*Layout{}, 0
	}
	built := g.buildLayout(describe())
	g.layouts[key] = built
	for _, forest := range built.forests { // any order: it is a sum
		g.layoutHops += 1 + len(forest.hops)
	}
	return built
}

// way leads to one group: it has the next group for each group with a route.
type way map[string]string

// instance has the ways to the groups of one site, by these groups.
type instance map[string]way

func (g *Graph) buildLayout(service Service) *Layout {
	groups := slices.Compact(slices.Sorted(slices.Values(slices.Concat(service.Sites...))))
	sites := service.Sites
	if service.Nearest { // the shortest way to each group counts, not the way over a channel's root
		sites = slices.Collect(slices.Chunk(groups, 1))
	}
	own := make([]instance, len(sites))
	for i, site := range sites {
		own[i] = g.Forest(site).ways()
	}
	layout := &Layout{forests: map[string]*Forest{}}
	chosen := g.choose(service, groups, own)
	if len(sites) > 1 && circles(chosen) {
		order := slices.Clone(groups)
		if at := slices.Index(order, service.Root); at > 0 {
			order = slices.Insert(slices.Delete(order, at, at+1), 0, service.Root)
		}
		order = g.bypassed.bestFirst(order)
		layout.Root, chosen = order[0], g.choose(service, groups, g.share(order, sites, own))
	}
	// A channel needs every route of its groups.
	if service.Replies && !service.Nearest && !slices.ContainsFunc(sites, func(site []string) bool { return len(site) > 1 }) {
		layout.Spared = g.avoidDeadEnds(service, groups, chosen)
	}
	for i, site := range service.Sites {
		ways := instance{}
		for _, group := range site {
			if service.Nearest {
				i, _ = slices.BinarySearch(groups, group)
			}
			ways[group] = chosen[i][group]
		}
		layout.forests[strings.Join(site, "\x00")] = ways.forest()
	}
	return layout
}

// choose keeps the routes that the callers of a service are to have. The groups are those with an
// instance, in order.
func (g *Graph) choose(service Service, groups []string, all []instance) []instance {
	if !service.Limited && !service.Nearest {
		return all
	}
	nearest := map[string]int{} // by caller; looked up only
	if service.Nearest {
		for _, group := range groups {
			nearest[group] = g.rank(service, nil, group, group)
		}
		for i, goal := range groups {
			for caller := range all[i][goal] { // any order: it is a minimum
				rank := g.rank(service, all[i][goal], caller, goal)
				if known, ok := nearest[caller]; !ok || rank < known {
					nearest[caller] = rank
				}
			}
		}
	}
	chosen := make([]instance, len(all))
	for i, ways := range all {
		chosen[i] = instance{}
		for goal, whole := range ways { // any order: each sets a place of its own
			kept := way{}
			for _, caller := range service.callers(whole) {
				if !service.Nearest || g.rank(service, whole, caller, goal) == nearest[caller] {
					kept.copyPath(whole, caller)
				}
			}
			chosen[i][goal] = kept
		}
	}
	return chosen
}

// rank says how far the instances of a group are for a caller. One that is away may still work, so
// it comes after all that are well, and before those that cannot be reached or cannot reply.
func (g *Graph) rank(service Service, w way, caller, goal string) int {
	rank := g.distance(w, caller)
	if service.Away[goal] {
		rank |= farAway
	}
	if service.Replies && w[caller] != "" && !g.replies(goal, caller) {
		rank |= unreachable
	}
	return rank
}

// distance counts the links of a path. A blocked pair counts as more than any number of links, so
// that an instance which can be reached is nearer than one which cannot.
func (g *Graph) distance(w way, from string) (links int) {
	for ; w[from] != ""; from = w[from] {
		if links++; g.blocked.Has(from, w[from]) {
			links |= unreachable
		}
	}
	return links
}

// copyPath adds the path that another way has from a group.
func (w way) copyPath(other way, from string) {
	for ; other[from] != "" && w[from] == ""; from = other[from] {
		w[from] = other[from]
	}
}

// share leads all instances over the forest of all their groups. An instance takes only the paths
// that stay in its segments. A caller that has none keeps its own, unless that closes a circle.
func (g *Graph) share(groups []string, sites [][]string, own []instance) []instance {
	tree := g.Forest(groups).ways()
	shared := make([]instance, len(sites))
	for i, site := range sites {
		inside := g.edgesOf(site)
		shared[i] = instance{}
		for _, goal := range site {
			kept := way{}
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
		// A channel's messages would arrive twice over two trees.
		if len(site) > 1 || len(kept) == len(own[i][goal]) || repairs == maxRepairs {
			continue
		}
		repairs++
		shared[i][goal] = maps.Clone(own[i][goal])
		maps.Copy(shared[i][goal], kept)
		if circles(shared) {
			shared[i][goal] = kept
		}
	}
	return shared
}

// edgesOf returns a test for the edges that a segment joins with one of some groups. A segment may
// fall apart, and its other parts do not count.
func (g *Graph) edgesOf(groups []string) func(a, b string) bool {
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

// circles reports whether a message that may take the route of any instance, but never goes
// straight back, can come to a link twice.
func circles(instances []instance) bool {
	const unseen, onPath, ends = 0, 1, 2
	state := map[[2]string]int{}
	onwards := map[string][]string{}
	for _, ways := range instances {
		for _, w := range ways { // any order: the answer is the same
			for from, to := range w { // any order: the answer is the same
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

// ways returns the hops of a forest by the groups that they lead to.
func (f *Forest) ways() instance {
	ways := instance{}
	for from, hops := range f.hops { // any order: each sets a place of its own
		for _, hop := range hops {
			for _, goal := range hop.Groups {
				if ways[goal] == nil {
					ways[goal] = way{}
				}
				ways[goal][from] = hop.Peer
			}
		}
	}
	return ways
}

// forest is the reverse of ways.
func (ways instance) forest() *Forest {
	goals := map[[2]string][]string{}
	for _, goal := range slices.Sorted(maps.Keys(ways)) {
		for from, to := range ways[goal] { // any order: each sets a place of its own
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
