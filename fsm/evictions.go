package fsm

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// ErrEvicted refuses the registration of an evicted node.
var ErrEvicted = errors.New("is evicted")

// Eviction bars a node or a whole group from registering (protocol D5).
type Eviction struct {
	Group string
	Node  string // the node's id within its group; empty for the whole group
	// UntilSecret is true if the group was evicted because it lost its last secret. A new secret ends
	// the eviction.
	UntilSecret bool
	At          time.Time
}

func lessEviction(a, b Eviction) bool {
	return cmp.Or(strings.Compare(a.Group, b.Group), strings.Compare(a.Node, b.Node)) < 0
}

func (e Eviction) proto() *slimcppb.EvictionRecord {
	return &slimcppb.EvictionRecord{Group: e.Group, Node: e.Node, UntilSecret: e.UntilSecret, UnixNanos: timeToProto(e.At)}
}

func evictionFromProto(record *slimcppb.EvictionRecord) Eviction {
	return Eviction{Group: record.GetGroup(), Node: record.GetNode(), UntilSecret: record.GetUntilSecret(), At: timeFromProto(record.GetUnixNanos())}
}

// Evictions yields all evictions, sorted by group and node.
func (t *tables) Evictions() iter.Seq[Eviction] { return scan(t.evictions) }

// Eviction returns the eviction of exactly that node, or of the whole group if node is empty.
func (t *tables) Eviction(group, node string) (Eviction, bool) {
	return t.evictions.get(Eviction{Group: group, Node: node})
}

// Evicted reports whether a node or its whole group is evicted.
func (t *tables) Evicted(group, node string) bool {
	return t.evictions.has(Eviction{Group: group}) || t.evictions.has(Eviction{Group: group, Node: node})
}

// evictionCount counts how often a group has been evicted. It stays after an eviction ends, so that a
// hub that has missed the eviction still learns of it (protocol H6).
type evictionCount struct {
	group string
	count uint64
}

func lessEvictionCount(a, b evictionCount) bool { return a.group < b.group }

// EvictionCount returns how often a whole group has been evicted since schema 7.
func (t *tables) EvictionCount(group string) uint64 {
	record, _ := t.evictionCounts.get(evictionCount{group: group})
	return record.count
}

func (a *applier) countEviction(group string) {
	if a.meta.ActiveSchema >= linkKeySchema {
		a.evictionCounts.set(evictionCount{group, a.EvictionCount(group) + 1})
	}
}

// CheckEviction returns an error if group and node are not valid ids for an eviction.
func CheckEviction(group, node string) error {
	if node == "" {
		return CheckGroup(group)
	}
	return CheckNodeID(group, node)
}

func (a *applier) evict(command *slimcppb.Evict) Result {
	group, node := command.GetGroup(), command.GetNode()
	if err := CheckEviction(group, node); err != nil {
		return Result{Err: fmt.Errorf("%w: %w", ErrInvalid, err)}
	}
	a.evictions.set(Eviction{Group: group, Node: node, At: a.now()})
	a.expelNodes(group, node)
	if node == "" {
		a.countEviction(group)
		a.revokeInvitations(group)
	}
	return Result{}
}

func (a *applier) endEviction(command *slimcppb.Allow) Result {
	a.evictions.delete(Eviction{Group: command.GetGroup(), Node: command.GetNode()})
	return Result{}
}

// expelNodes marks a node as leaving and takes its links and names away; an empty localID selects the
// whole group. The leader then ends the nodes' streams.
func (a *applier) expelNodes(group, localID string) {
	ids := []string{NodeID(group, localID)}
	if localID == "" {
		ids = slices.Collect(a.Members(group))
	}
	for _, id := range ids {
		node, ok := a.Node(id)
		if !ok {
			continue
		}
		node = a.setDrained(node, time.Time{}) // a drained node would keep its record
		if node.State != NodeLeaving {
			a.depart(node, NodeLeaving)
		}
		if node, ok := a.Node(id); ok && !node.Connected() {
			a.dropNode(node)
		}
	}
}

// expelEvictedNodes expels the evicted nodes that a restored snapshot has brought back. It runs whenever a
// leader starts, which also happens after every restore.
func (a *applier) expelEvictedNodes() {
	for eviction := range scan(a.evictions) {
		a.expelNodes(eviction.Group, eviction.Node)
	}
}

// groupsLosingSecret returns the groups that would lose their last secret if the fleet configuration
// changed from before to after. It returns none if registration_auth changes, since that evicts nobody.
func (t *tables) groupsLosingSecret(before, after *slimcppb.FleetConfig) (groups []string) {
	if !t.hasSiblingSchema() || authOf(before) != SharedSecret || authOf(after) != SharedSecret {
		return nil
	}
	kept := map[string]bool{}
	for _, secret := range after.GetSecrets() {
		kept[secret.GetGroup()] = true
	}
	for _, secret := range before.GetSecrets() {
		if group := secret.GetGroup(); !kept[group] && !t.secrets.has(&Secret{Group: group}) {
			groups = append(groups, group)
		}
	}
	return groups
}

// updateSecretEvictions evicts the groups that have lost their secret in a new fleet configuration, and
// readmits those that have got one. It readmits all such groups when shared secrets are turned off.
func (a *applier) updateSecretEvictions(before *slimcppb.FleetConfig) {
	for _, group := range a.groupsLosingSecret(before, a.fleet) {
		a.evictUntilSecret(group)
		a.revokeInvitations(group)
		a.expelNodes(group, "")
	}
	for _, secret := range a.fleet.GetSecrets() {
		a.endSecretEviction(secret.GetGroup())
	}
	if authOf(before) == SharedSecret && authOf(a.fleet) != SharedSecret {
		for _, eviction := range slices.Collect(scan(a.evictions)) {
			a.endSecretEviction(eviction.Group)
		}
	}
}

// evictUntilSecret records the eviction of a group that has lost its last secret.
func (a *applier) evictUntilSecret(group string) {
	if a.hasSiblingSchema() && !a.evictions.has(Eviction{Group: group}) {
		a.evictions.set(Eviction{Group: group, UntilSecret: true, At: a.now()})
		a.countEviction(group)
	}
}

// endSecretEviction ends the eviction of a group that was evicted only because it had no secret.
func (a *applier) endSecretEviction(group string) {
	if eviction, ok := a.evictions.get(Eviction{Group: group}); ok && eviction.UntilSecret {
		a.evictions.delete(eviction)
	}
}

// keepCurrentEvictions copies the evictions of the current state into t, a snapshot that is being
// restored, so that a restore neither undoes an eviction nor revives one. The snapshot's own evictions
// stay only if it comes from another cluster.
func (t *tables) keepCurrentEvictions(present *tables) {
	if t.meta.ClusterID == present.meta.ClusterID {
		t.evictions = newTable(lessEviction)
	}
	for record := range scan(present.evictionCounts) {
		t.evictionCounts.set(record)
	}
	for eviction := range scan(present.evictions) {
		t.evictions.set(eviction)
	}
}

func (v *validator) validateEvictions() {
	for record := range scan(v.evictionCounts) {
		v.checkBound(record.count, "the count of evictions of group %q", record.group)
	}
	for eviction := range scan(v.evictions) {
		if err := CheckEviction(eviction.Group, eviction.Node); err != nil {
			v.addProblem("the eviction of %q is invalid: %v", NodeID(eviction.Group, eviction.Node), err)
		}
	}
}
