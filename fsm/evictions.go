package fsm

import (
	"cmp"
	"errors"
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

// Evicted reports whether a node must stay out. The lack of a secret counts only while nodes need one.
func (t *tables) Evicted(group, node string) bool {
	ofGroup, ok := t.evictions.get(Eviction{Group: group})
	return ok && (!ofGroup.UntilSecret || t.fleet.GetRegistrationAuth() == SharedSecret) || t.evictions.has(Eviction{Group: group, Node: node}) && node != ""
}

// secretLost records that a group has lost its last secret.
func (a *applier) secretLost(group string) {
	if a.witnesses() && !a.evictions.has(Eviction{Group: group}) {
		a.evictions.set(Eviction{Group: group, UntilSecret: true, At: a.now()})
	}
}

// secretGiven ends the eviction of a group that only lacked a secret.
func (a *applier) secretGiven(group string) {
	if eviction, ok := a.evictions.get(Eviction{Group: group}); ok && eviction.UntilSecret {
		a.evictions.delete(eviction)
	}
}

// restoreEvictions keeps the present evictions: a restore neither undoes one nor brings one back.
// Only another cluster takes those of the file too, since it has none of its own to go by.
func (t *tables) restoreEvictions(file, present *tables) {
	if file.meta.ClusterID == present.meta.ClusterID {
		t.evictions = newTable(lessEviction)
	}
	for eviction := range scan(present.evictions) {
		t.evictions.set(eviction)
	}
}

func (j *judge) judgeEvictions() {
	for eviction := range scan(j.evictions) {
		j.at(eviction.At, "the eviction of %q", NodeID(eviction.Group, eviction.Node))
		if err := CheckNodeID(eviction.Group, cmp.Or(eviction.Node, "all")); err != nil || !j.witnesses() {
			j.say("the eviction of %q cannot be under schema %d", NodeID(eviction.Group, eviction.Node), j.meta.ActiveSchema)
		}
	}
}
