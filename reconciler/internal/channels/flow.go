package channels

import (
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/fsm/topology"
	"github.com/slim-cp/slim-cp/internal/namerules"
)

// harm is the worst that a surplus route does.
type harm string

const (
	harmless harm = ""
	circles  harm = "a channel's messages reach a group twice"
	leaks    harm = "a channel's messages go where a segment or a rule forbids"
	refused  harm = "it leads to a group that a rule keeps out of the channel"
)

// flow follows the messages of one id of a channel from group to group.
type flow struct {
	view    *fsm.View
	record  *fsm.NameRecord
	members []string // the groups that announce the id
	tree    *topology.Forest
	surplus map[string][]string // the peers to which a group has a route that is not wanted
}

func newFlow(view *fsm.View, record *fsm.NameRecord, routes surplusRoutes) *flow {
	f := &flow{view: view, record: record, members: record.Groups(), tree: view.Paths(view.ClassOf(record)), surplus: map[string][]string{}}
	for over := range routes {
		if !f.wanted(over) {
			f.surplus[over.from] = append(f.surplus[over.from], over.to)
		}
	}
	return f
}

func (f *flow) wanted(over hop) bool {
	_, ok := f.tree.Hop(over.from, over.to)
	return ok
}

// onTree reports whether the tree uses the link of a hop, in either direction.
func (f *flow) onTree(over hop) bool { return f.wanted(over) || f.wanted(hop{over.to, over.from}) }

func anyHop(hop) bool { return true }

// trail is where one message has been.
type trail struct {
	// cameFrom has the groups that the message has reached, each with the group before it.
	cameFrom map[string]string
	twice    bool
}

func (t trail) reaches(group string) bool {
	_, ok := t.cameFrom[group]
	return ok
}

// offers reports whether the message would take a hop. No node sends a message straight back.
func (t trail) offers(over hop) bool { return t.reaches(over.from) && t.cameFrom[over.from] != over.to }

// follow sends a message on that has just taken a hop. It takes all wanted routes, and the surplus
// ones that are open. The hop of a message that begins in a group comes from nowhere.
func (f *flow) follow(first hop, open func(hop) bool) trail {
	t := trail{cameFrom: map[string]string{first.to: first.from}}
	queue := []string{first.to}
	take := func(over hop) {
		switch {
		case !t.offers(over):
		case t.reaches(over.to):
			t.twice = true
		default:
			t.cameFrom[over.to] = over.from
			queue = append(queue, over.to)
		}
	}
	for ; len(queue) > 0; queue = queue[1:] {
		at := queue[0]
		for _, next := range f.tree.Hops(at) {
			take(hop{at, next.Peer})
		}
		for _, peer := range f.surplus[at] {
			if open(hop{at, peer}) {
				take(hop{at, peer})
			}
		}
	}
	return t
}

func (f *flow) harmOf(over hop) harm {
	switch {
	case f.wanted(over):
		return harmless
	case f.breaksRule(over):
		return refused
	case f.letsOut(over), f.letsIn(over):
		return leaks
	case f.closesCircle(over):
		return circles
	}
	return harmless
}

// breaksRule reports whether a hop is on no path to a group that may have members.
func (f *flow) breaksRule(over hop) bool {
	rule, ok := f.view.RuleOf(f.record.Name)
	if !ok || !rule.Enforced || slices.Contains(rule.Announce, namerules.Any) || slices.Contains(rule.Announce, over.to) {
		return false
	}
	passes := func(from, root string) bool {
		return slices.Contains(f.view.Forest([]string{root}).Path(from, root), over.to)
	}
	// Of two paths that are equally short, the root decides which one is taken.
	return !slices.ContainsFunc(rule.Announce, func(group string) bool { return passes(over.from, group) || passes(group, over.from) })
}

// letsOut reports whether a hop takes a member's message to a group that shares no segment with it.
func (f *flow) letsOut(over hop) bool {
	return f.view.HasSeveralSegments() && slices.ContainsFunc(f.members, func(member string) bool {
		return member != over.to && !f.view.Reaches(member, over.to) && f.follow(hop{to: member}, anyHop).offers(over)
	})
}

// letsIn reports whether a hop takes any group's message to a member that the wanted routes keep it from.
func (f *flow) letsIn(over hop) bool {
	if _, ruled := f.view.RuleOf(f.record.Name); !ruled && !f.view.HasSeveralSegments() {
		return false
	}
	beyond := f.follow(over, f.wanted) // Of several surplus routes in a row, only the last one is blamed.
	if !slices.ContainsFunc(f.members, beyond.reaches) {
		return false
	}
	for group := range f.view.Groups() {
		sent := hop{to: group.Name}
		allowed := f.follow(sent, f.wanted)
		forbidden := func(member string) bool { return beyond.reaches(member) && !allowed.reaches(member) }
		if slices.ContainsFunc(f.members, forbidden) && f.follow(sent, anyHop).offers(over) {
			return true
		}
	}
	return false
}

// closesCircle reports whether a member's message first leaves the tree by a hop, and reaches a
// group twice. Only that hop is blamed, since no message gets to the later ones without it.
//
// Say that a, b and c are linked with each other, and that the root a has left. b is the root now.
// If b still routes to a, that is harmless: the link is on the tree, as a's way to b. But if a also
// still routes to c, then c hears b twice. So the link between a and c is made anew.
func (f *flow) closesCircle(over hop) bool {
	return !f.onTree(over) && slices.ContainsFunc(f.members, func(member string) bool {
		sent := hop{to: member}
		return f.follow(sent, f.onTree).offers(over) && f.follow(sent, anyHop).twice
	})
}
