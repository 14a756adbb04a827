package fsm

import (
	"cmp"
	"errors"
	"math"
	"sort"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Limit names a bound on what nodes can add to the state. Its value is the key under "limits" in the
// configuration. A limit rejects new things, and never removes existing ones.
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

// ErrOverLimit is the result of a registration that has to wait because a limit is reached. The node is
// not refused (protocol A7).
var ErrOverLimit = errors.New("limit reached")

// Max returns the value of a limit. Apply depends on the defaults, so they change only
// with the schema.
func (t *tables) Max(limit Limit) int {
	if t.meta.ActiveSchema < securitySchema {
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

// RegistrationLimit returns the limit that one more session of the node would exceed, or "". A present
// node is already counted for its group, so it can always reconnect until it departs.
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

// GroupsFull reports whether the limit on groups is reached, so that the nodes of a new group have to wait.
func (t *tables) GroupsFull() bool { return t.present >= t.Max(LimitGroups) }

// LinksFull reports whether the limit on links is reached, so that no further pair of groups gets a link.
func (t *tables) LinksFull() bool { return t.pairs.len() >= t.Max(LimitLinks) }

// queueMissingLinks queues all groups for the leader's MakeLinks commands, which create the links that
// the limit on links has prevented so far.
func (a *applier) queueMissingLinks() {
	for _, group := range a.presentGroups() {
		a.unlinked.set(UnlinkedGroup{Group: group})
	}
}

// NameCapacity returns how many more names a node may announce, up to wanted. If that is fewer than wanted,
// it also returns the limit that rejects the rest.
func (t *tables) NameCapacity(node *Node, wanted int) (capacity int, limit Limit) {
	capacity = wanted
	// within lowers capacity to the number of names that a limit still allows. The limit counts the
	// announcements of the nodes with ids from prefix+first up to, but not including, prefix+end.
	within := func(which Limit, prefix, first, end string) {
		if t.namesOfNode.len()+capacity <= t.Max(which) {
			return // even the names of the whole fleet are within this limit
		}
		if left := t.Max(which) - (t.announcementsBefore(prefix+end) - t.announcementsBefore(prefix+first)); left < capacity {
			capacity, limit = max(0, left), which
		}
	}
	within(LimitNamesPerNode, node.ID, "", "\x00")
	if node.Group != "" {
		within(LimitNamesPerGroup, node.Group, "/", string('/'+1))
	}
	if left := t.namesLeftByMemory(); left < capacity {
		capacity, limit = max(0, left), LimitMemory
	}
	if capacity == wanted {
		return capacity, "" // A limit that is exceeded rejects nothing if no name is wanted.
	}
	return capacity, limit
}

// NameLimit returns the limit on names that the replicas' memory sets, or nil, and the number of
// announcements that count towards it.
func (t *tables) NameLimit() (limit *slimcppb.NameLimit, announced int) {
	return t.nameLimit, t.namesOfNode.len()
}

// ReachOfNames estimates how many groups have a route to an average name, or will once their links are up.
func (v *View) ReachOfNames() int {
	const wanted = 32 // number of names to sample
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

func (t *tables) namesLeftByMemory() int {
	return int(min(cmp.Or(t.nameLimit.GetAllowed(), math.MaxInt32), math.MaxInt32)) - t.namesOfNode.len()
}

func (a *applier) setNameLimit(limit *slimcppb.NameLimit) Result {
	if limit.GetAllowed() == 0 {
		limit = nil
	}
	if a.namesLeftByMemory() <= 0 && (limit == nil || limit.GetAllowed() > uint64(a.namesOfNode.len())) {
		a.resyncNodesAtNameLimit()
	}
	a.nameLimit = limit
	return Result{}
}

func (t *tables) atNameLimit(node *Node) bool {
	capacity, _ := t.NameCapacity(node, 1)
	return capacity == 0
}

// resyncIfBelowLimit makes the leader read the route list of a node that was at a limit on names and is
// below it again. The list has the names that the limit rejected.
func (a *applier) resyncIfBelowLimit(node *Node, wasFull bool) {
	if wasFull && !a.atNameLimit(node) {
		a.requestNodeResync(node.ID)
	}
}

// resyncNodesAtNameLimit makes the leader read the route lists of all nodes that are at a limit on names. It
// visits every node, and is called only before a limit changes.
func (a *applier) resyncNodesAtNameLimit() {
	for node := range a.Nodes() {
		if a.atNameLimit(node) {
			a.requestNodeResync(node.ID)
		}
	}
}

// announcementsBefore counts the announcements of all nodes whose id is less than nodeID. The B-tree
// stores the sizes of its subtrees, so the state needs no counters.
func (t *tables) announcementsBefore(nodeID string) int {
	return sort.Search(t.namesOfNode.len(), func(i int) bool {
		key, _ := t.namesOfNode.tree.GetAt(i)
		return key.node >= nodeID
	})
}

// Announces reports whether a node announces a name.
func (t *tables) Announces(nodeID string, name Name) bool {
	return t.namesOfNode.has(nodeNameKey{node: nodeID, name: name})
}
