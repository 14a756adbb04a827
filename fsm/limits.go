package fsm

import (
	"cmp"
	"errors"
	"math"
	"sort"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Limit names a bound on what nodes can put into the state. It is the key under "limits"
// in the configuration. A limit keeps new things out and never removes anything.
type Limit string

// The limits of a fleet.
const (
	LimitGroups           Limit = "groups"
	LimitLinks            Limit = "links"
	LimitSessionsPerGroup Limit = "sessions_per_group"
	LimitSessionsPerNode  Limit = "sessions_per_node"
	LimitNamesPerNode     Limit = "names_per_node"
	LimitNamesPerGroup    Limit = "names_per_group"
	// LimitMemory has no key: the leader derives it from the memory of the replicas.
	LimitMemory Limit = "memory"
)

// ErrOverLimit answers a registration that has to wait for room. It is no refusal
// (protocol A7).
var ErrOverLimit = errors.New("limit reached")

// Max returns the value of a limit. Apply depends on the defaults, so they change only
// with the schema.
func (t *tables) Max(limit Limit) int {
	if t.meta.ActiveSchema < SecuritySchema {
		return math.MaxInt32
	}
	return limit.In(t.fleet.GetLimits())
}

// In returns the value that a configuration gives the limit, or its default.
func (limit Limit) In(set *slimcppb.Limits) int {
	var value uint32
	switch limit {
	case LimitGroups:
		value = cmp.Or(set.GetGroups(), 1000)
	case LimitLinks:
		value = cmp.Or(set.GetLinks(), 100_000)
	case LimitSessionsPerGroup:
		value = cmp.Or(set.GetSessionsPerGroup(), 5000)
	case LimitSessionsPerNode:
		value = cmp.Or(set.GetSessionsPerNode(), 16)
	case LimitNamesPerNode:
		value = cmp.Or(set.GetNamesPerNode(), 20_000)
	case LimitNamesPerGroup:
		value = cmp.Or(set.GetNamesPerGroup(), 100_000)
	}
	return int(min(value, math.MaxInt32))
}

// RegistrationLimit returns the limit that another session of a node would exceed, "" if
// there is room. A node keeps its place until it departs, so it can always reconnect.
func (t *tables) RegistrationLimit(group, localID string) Limit {
	if node, ok := t.Node(NodeID(group, localID)); ok && node.State == NodePresent {
		if len(node.Sessions) >= t.Max(LimitSessionsPerNode) {
			return LimitSessionsPerNode
		}
		return ""
	}
	switch record, ok := t.Group(group); {
	case ok && record.Present >= t.Max(LimitSessionsPerGroup):
		return LimitSessionsPerGroup
	case group != "" && (!ok || record.Present == 0) && t.GroupsFull():
		return LimitGroups
	}
	return ""
}

// GroupsFull reports whether the nodes of a further group have to wait.
func (t *tables) GroupsFull() bool { return t.present >= t.Max(LimitGroups) }

// LinksFull reports whether no further pair of groups gets a link.
func (t *tables) LinksFull() bool { return t.pairs.len() >= t.Max(LimitLinks) }

// retryLinks has MakeLinks look for the pairs that got no link while there was no room.
func (a *applier) retryLinks() {
	for _, group := range a.presentGroups() {
		a.unlinked.set(UnlinkedGroup{Group: group})
	}
}

// NameRoom returns how many of some new names a node may announce. If that is not all of
// them, it also returns the limit that keeps the others out.
func (t *tables) NameRoom(node *Node, wanted int) (room int, limit Limit) {
	room = wanted
	// within lowers the room to what a limit leaves the nodes whose ids begin with a prefix
	// and are between two endings.
	within := func(which Limit, prefix, first, end string) {
		if t.namesOfNode.len()+room <= t.Max(which) {
			return // even the whole fleet has fewer
		}
		if left := t.Max(which) - (t.namesBefore(prefix+end) - t.namesBefore(prefix+first)); left < room {
			room, limit = max(0, left), which
		}
	}
	within(LimitNamesPerNode, node.ID, "", "\x00")
	if node.Group != "" {
		within(LimitNamesPerGroup, node.Group, "/", string('/'+1))
	}
	if left := t.namesLeft(); left < room {
		room, limit = max(0, left), LimitMemory
	}
	return room, limit
}

// NameLimit returns the limit that memory sets, or nil, and the announcements that count towards it.
func (t *tables) NameLimit() (limit *slimcppb.NameLimit, announced int) {
	return t.nameLimit, t.namesOfNode.len()
}

// ReachOfNames estimates how many groups have a route to a name, or will once their links stand.
func (v *View) ReachOfNames() int {
	const wanted = 32 // samples
	step, seen, samples, routes := v.NameCount()/wanted+1, 0, 0, 0
	for record := range v.Names() {
		if seen++; seen%step != 0 {
			continue
		}
		samples++
		for group := range v.Groups() {
			if v.graph.Configured().Reaches(group.Name, record.Announcers[0].Group) {
				routes++
			}
		}
	}
	return routes / max(1, samples)
}

func (t *tables) namesLeft() int {
	return int(min(cmp.Or(t.nameLimit.GetAllowed(), math.MaxInt32), math.MaxInt32)) - t.namesOfNode.len()
}

func (a *applier) setNameLimit(limit *slimcppb.NameLimit) Result {
	if limit.GetAllowed() == 0 {
		limit = nil
	}
	if a.namesLeft() <= 0 && (limit == nil || limit.GetAllowed() > uint64(a.namesOfNode.len())) {
		a.resyncFullNodes()
	}
	a.nameLimit = limit
	return Result{}
}

func (t *tables) namesFull(node *Node) bool {
	room, _ := t.NameRoom(node, 1)
	return room == 0
}

// resyncIfRoom has the leader read the list of a node that has room again. The list has the
// names that a limit kept out.
func (a *applier) resyncIfRoom(node *Node, wasFull bool) {
	if wasFull && !a.namesFull(node) {
		a.resync(node.ID)
	}
}

// resyncFullNodes does so for all nodes at a limit that is about to change. It costs a pass
// over the nodes, which only a change of a limit causes.
func (a *applier) resyncFullNodes() {
	for node := range a.Nodes() {
		if a.namesFull(node) {
			a.resync(node.ID)
		}
	}
}

// namesBefore counts the announcements of all nodes with smaller ids. The tree knows the
// sizes of its branches, so the state needs no counters.
func (t *tables) namesBefore(nodeID string) int {
	return sort.Search(t.namesOfNode.len(), func(i int) bool {
		key, _ := t.namesOfNode.tree.GetAt(i)
		return key.node >= nodeID
	})
}

// Announces reports whether a node announces a name.
func (t *tables) Announces(nodeID string, name Name) bool {
	return t.namesOfNode.has(nodeNameKey{node: nodeID, name: name})
}
