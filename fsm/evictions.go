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

// ErrEvicted refuses the registration of a node that must stay out.
var ErrEvicted = errors.New("is evicted")

// Eviction keeps a node or a whole group out (protocol D5).
type Eviction struct {
	Group string
	Node  string // It is the node's own id, and empty for all nodes of the group.
	// UntilSecret says that the group has lost its last secret, and may return with another.
	UntilSecret bool
	At          time.Time
}

func lessEviction(a, b Eviction) bool {
	return cmp.Or(strings.Compare(a.Group, b.Group), strings.Compare(a.Node, b.Node)) < 0
}

func (e Eviction) record() *slimcppb.EvictionRecord {
	return &slimcppb.EvictionRecord{Group: e.Group, Node: e.Node, UntilSecret: e.UntilSecret, UnixNanos: timeToProto(e.At)}
}

func evictionFromProto(record *slimcppb.EvictionRecord) Eviction {
	return Eviction{Group: record.GetGroup(), Node: record.GetNode(), UntilSecret: record.GetUntilSecret(), At: timeFromProto(record.GetUnixNanos())}
}

// Evictions yields who is kept out, by group and node.
func (t *tables) Evictions() iter.Seq[Eviction] { return scan(t.evictions) }

// Eviction returns the eviction of just that node, or without a node that of the group.
func (t *tables) Eviction(group, node string) (Eviction, bool) {
	return t.evictions.get(Eviction{Group: group, Node: node})
}

// Evicted reports whether a node must stay out, by itself or with its group.
func (t *tables) Evicted(group, node string) bool {
	return t.evictions.has(Eviction{Group: group}) || t.evictions.has(Eviction{Group: group, Node: node})
}

// evictionCount outlasts the evictions of a group, so that a hub which has missed one still learns of it
// (protocol H6).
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
	if a.meta.ActiveSchema >= LinkKeySchema {
		a.evictionCounts.set(evictionCount{group, a.EvictionCount(group) + 1})
	}
}

// CheckEviction says why nobody can be evicted by these names.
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
	a.expel(group, node)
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

// expel takes links and names from a node, or without a node from a whole group. The leader then
// ends their streams.
func (a *applier) expel(group, localID string) {
	ids := []string{NodeID(group, localID)}
	if localID == "" {
		ids = slices.Collect(a.Members(group))
	}
	for _, id := range ids {
		node, ok := a.Node(id)
		if !ok {
			continue
		}
		node = a.setDrained(node, time.Time{}) // or its record would stay
		if node.State != NodeLeaving {
			a.depart(node, NodeLeaving)
		}
		if node, ok := a.Node(id); ok && !node.Connected() {
			a.dropNode(node)
		}
	}
}

// expelRestored removes the evicted nodes that a restored file has brought back. A leadership
// begins with it, and every restore is followed by a new one.
func (a *applier) expelRestored() {
	for eviction := range scan(a.evictions) {
		a.expel(eviction.Group, eviction.Node)
	}
}

// secretsLost returns the groups that have a secret under one fleet configuration and none under
// the next. A change of registration_auth evicts nobody.
func (t *tables) secretsLost(before, after *slimcppb.FleetConfig) (groups []string) {
	if !t.witnesses() || authOf(before) != SharedSecret || authOf(after) != SharedSecret {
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

// followSecrets evicts and readmits groups by the secrets of a new fleet configuration. The lack of
// a secret counts only while nodes need one.
func (a *applier) followSecrets(before *slimcppb.FleetConfig) {
	for _, group := range a.secretsLost(before, a.fleet) {
		a.secretLost(group)
		a.revokeInvitations(group)
		a.expel(group, "")
	}
	for _, secret := range a.fleet.GetSecrets() {
		a.secretGiven(secret.GetGroup())
	}
	if authOf(before) == SharedSecret && authOf(a.fleet) != SharedSecret {
		for _, eviction := range slices.Collect(scan(a.evictions)) {
			a.secretGiven(eviction.Group)
		}
	}
}

// secretLost records that a group has lost its last secret.
func (a *applier) secretLost(group string) {
	if a.witnesses() && !a.evictions.has(Eviction{Group: group}) {
		a.evictions.set(Eviction{Group: group, UntilSecret: true, At: a.now()})
		a.countEviction(group)
	}
}

// secretGiven ends the eviction of a group that only lacked a secret.
func (a *applier) secretGiven(group string) {
	if eviction, ok := a.evictions.get(Eviction{Group: group}); ok && eviction.UntilSecret {
		a.evictions.delete(eviction)
	}
}

// keepEvictions gives a file that is to be restored the present evictions: a restore neither undoes
// one nor brings one back. Only another cluster takes those of the file too, since it has none of
// its own to go by. Nor does an evicted group get back a secret that was taken from it.
func (t *tables) keepEvictions(present *tables) {
	if t.meta.ClusterID == present.meta.ClusterID {
		t.evictions = newTable(lessEviction)
	}
	for record := range scan(present.evictionCounts) {
		t.evictionCounts.set(record)
	}
	for eviction := range scan(present.evictions) {
		t.evictions.set(eviction)
		if _, has := present.Secret(eviction.Group); !has && eviction.Node == "" {
			t.secrets.delete(&Secret{Group: eviction.Group})
			t.fleet.Secrets = slices.DeleteFunc(t.fleet.Secrets, func(secret *slimcppb.GroupSecret) bool { return secret.GetGroup() == eviction.Group })
		}
	}
}

func (j *judge) judgeEvictions() {
	for record := range scan(j.evictionCounts) {
		j.since(LinkKeySchema, true, "the evictions of group %q are counted", record.group)
		j.number(record.count, "the count of evictions of group %q", record.group)
	}
	for eviction := range scan(j.evictions) {
		j.at(eviction.At, "the eviction of %q", NodeID(eviction.Group, eviction.Node))
		if err := CheckEviction(eviction.Group, eviction.Node); err != nil || !j.witnesses() {
			j.say("the eviction of %q cannot be under schema %d", NodeID(eviction.Group, eviction.Node), j.meta.ActiveSchema)
		}
	}
}
