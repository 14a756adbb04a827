package channels

import (
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/fsm/topology"
	"github.com/slim-cp/slim-cp/internal/config/namerules"
)

// harmKind describes the worst effect that an unwanted, undeletable route has on a channel's messages.
type harmKind string

const (
	harmless       harmKind = ""
	harmLoop       harmKind = "a channel's messages reach a group twice"
	harmLeak       harmKind = "a channel's messages go where a segment or a rule forbids"
	harmBreaksRule harmKind = "it leads to a group that a rule keeps out of the channel"
)

// messageFlow simulates how the messages to one of a channel's names, with its instance id, pass from
// group to group.
type messageFlow struct {
	view         *fsm.View
	nameRecord   *fsm.NameRecord
	memberGroups []string // the groups that announce the name
	tree         *topology.Forest
	unwantedHops map[string][]string // by group: the neighbours to which it has an unwanted route
}

func newFlow(view *fsm.View, record *fsm.NameRecord, routes undeletableRouteSet) *messageFlow {
	f := &messageFlow{view: view, nameRecord: record, memberGroups: record.Groups(), tree: view.Paths(view.ClassOf(record)), unwantedHops: map[string][]string{}}
	for over := range routes {
		if !f.isWanted(over) {
			f.unwantedHops[over.from] = append(f.unwantedHops[over.from], over.to)
		}
	}
	return f
}

func (f *messageFlow) isWanted(over hop) bool {
	_, ok := f.tree.Hop(over.from, over.to)
	return ok
}

// onTree reports whether the channel's routing tree uses the link of a hop, in either direction.
func (f *messageFlow) onTree(over hop) bool {
	return f.isWanted(over) || f.isWanted(hop{over.to, over.from})
}

func anyHop(hop) bool { return true }

// messageTrail records the groups that one message has reached.
type messageTrail struct {
	// cameFrom has the groups that the message has reached, each with the group before it.
	cameFrom     map[string]string
	reachesTwice bool
}

func (t messageTrail) reaches(group string) bool {
	_, ok := t.cameFrom[group]
	return ok
}

// wouldTake reports whether the message would take a hop. No node sends a message straight back.
func (t messageTrail) wouldTake(over hop) bool {
	return t.reaches(over.from) && t.cameFrom[over.from] != over.to
}

// simulate follows a message that has just taken the hop first, and returns the groups that it reaches.
// The message takes all wanted routes, and those unwanted ones for which open returns true. For a
// message that begins in a group, first.from is empty.
func (f *messageFlow) simulate(first hop, open func(hop) bool) messageTrail {
	t := messageTrail{cameFrom: map[string]string{first.to: first.from}}
	queue := []string{first.to}
	take := func(over hop) {
		switch {
		case !t.wouldTake(over):
		case t.reaches(over.to):
			t.reachesTwice = true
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
		for _, peer := range f.unwantedHops[at] {
			if open(hop{at, peer}) {
				take(hop{at, peer})
			}
		}
	}
	return t
}

func (f *messageFlow) harmOf(over hop) harmKind {
	switch {
	case f.isWanted(over):
		return harmless
	case f.breaksNameRule(over):
		return harmBreaksRule
	case f.leaksOutOfSegment(over), f.leaksToMember(over):
		return harmLeak
	case f.closesLoop(over):
		return harmLoop
	}
	return harmless
}

// breaksNameRule reports whether a hop is on no path to a group that the name's rule allows to have
// members of the channel.
func (f *messageFlow) breaksNameRule(over hop) bool {
	rule, ok := f.view.RuleOf(f.nameRecord.Name)
	if !ok || !rule.Enforced || slices.Contains(rule.Announce, namerules.Wildcard) || slices.Contains(rule.Announce, over.to) {
		return false
	}
	passes := func(from, root string) bool {
		return slices.Contains(f.view.Forest([]string{root}).Path(from, root), over.to)
	}
	// Check both directions: of two equally short paths, the tree's root decides which one is taken.
	return !slices.ContainsFunc(rule.Announce, func(group string) bool { return passes(over.from, group) || passes(group, over.from) })
}

// leaksOutOfSegment reports whether a hop takes a member's message to a group that shares no segment with it.
func (f *messageFlow) leaksOutOfSegment(over hop) bool {
	return f.view.HasSeveralSegments() && slices.ContainsFunc(f.memberGroups, func(member string) bool {
		return member != over.to && !f.view.Reaches(member, over.to) && f.simulate(hop{to: member}, anyHop).wouldTake(over)
	})
}

// leaksToMember reports whether a hop lets some group's message reach a member of the channel, which
// that message could not reach over the wanted routes.
func (f *messageFlow) leaksToMember(over hop) bool {
	if _, ruled := f.view.RuleOf(f.nameRecord.Name); !ruled && !f.view.HasSeveralSegments() {
		return false
	}
	beyond := f.simulate(over, f.isWanted) // Follow only wanted routes beyond the hop: of several unwanted routes in a row, only the last one is blamed.
	if !slices.ContainsFunc(f.memberGroups, beyond.reaches) {
		return false
	}
	for group := range f.view.Groups() {
		sent := hop{to: group.Name}
		allowed := f.simulate(sent, f.isWanted)
		forbidden := func(member string) bool { return beyond.reaches(member) && !allowed.reaches(member) }
		if slices.ContainsFunc(f.memberGroups, forbidden) && f.simulate(sent, anyHop).wouldTake(over) {
			return true
		}
	}
	return false
}

// closesLoop reports whether a hop is where a member's message first leaves the channel's routing
// tree, and that message reaches a group twice. Only that hop is blamed, since no message gets to the
// later ones without it.
//
// Say that a, b and c are linked with each other, and that the root a has left. b is the root now. If b
// still routes to a, that is harmless: the link is on the tree, as a's path to b. But if a also still
// routes to c, then c gets b's messages twice. So the link between a and c is replaced.
func (f *messageFlow) closesLoop(over hop) bool {
	return !f.onTree(over) && slices.ContainsFunc(f.memberGroups, func(member string) bool {
		sent := hop{to: member}
		return f.simulate(sent, f.onTree).wouldTake(over) && f.simulate(sent, anyHop).reachesTwice
	})
}
