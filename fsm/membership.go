package fsm

import (
	"fmt"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/internal/unicode15"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// MembershipKeyBytes is the length of a membership key.
	MembershipKeyBytes = 32
	// maxMembershipKeys are kept. A member that misses so many removals has to join anew.
	maxMembershipKeys = 256
)

// MembershipKeys returns the keys by which replicas prove their membership, the oldest
// first. The caller must not change them.
func (t *tables) MembershipKeys() []*slimcppb.MembershipKey { return t.membershipKeys }

// addMembershipKey makes a key the newest one. An entry adds one at most, since its index
// names the key.
func (a *applier) addMembershipKey(value []byte) {
	keys := a.membershipKeys
	if a.meta.ActiveSchema < SecuritySchema || len(value) != MembershipKeyBytes {
		return
	}
	if len(keys) > 0 && keys[len(keys)-1].GetIndex() == a.index() {
		keys = keys[:len(keys)-1]
	}
	keys = append(slices.Clip(keys), &slimcppb.MembershipKey{Index: a.index(), Value: value})
	a.membershipKeys = keys[max(0, len(keys)-maxMembershipKeys):]
}

func (j *judge) judgeMembershipKeys() {
	last := uint64(0)
	for _, key := range j.membershipKeys {
		j.index(key.GetIndex(), "the index of a membership key")
		if key.GetIndex() <= last || len(key.GetValue()) != MembershipKeyBytes {
			j.say("membership key %d is out of order, or does not have %d bytes", key.GetIndex(), MembershipKeyBytes)
		}
		last = key.GetIndex()
	}
}

// ReplicaName returns the name in a replica id, which is the name and eight
// hexadecimal digits.
func ReplicaName(replicaID string) string {
	if at := strings.LastIndexByte(replicaID, '-'); at > 0 {
		return replicaID[:at]
	}
	return replicaID
}

// removedAs returns the removed replicas of a name. Case does not count, as in certificates.
func (t *tables) removedAs(name string) []*Replica {
	return slices.DeleteFunc(slices.Collect(t.Replicas()), func(r *Replica) bool {
		return !r.Removed || !unicode15.EqualFold(ReplicaName(r.ID), name)
	})
}

// NameDenied reports whether a replica of this name was removed, and no operator has
// allowed the name since.
func (t *tables) NameDenied(name string) bool {
	return t.meta.ActiveSchema >= SecuritySchema &&
		slices.ContainsFunc(t.removedAs(name), func(r *Replica) bool { return !r.NameAllowed })
}

func (a *applier) allowReplica(command *slimcppb.AllowReplica) Result {
	removed := a.removedAs(command.GetName())
	if len(removed) == 0 {
		return Result{Err: fmt.Errorf("%w: no replica named %s was removed", ErrInvalid, unicode15.Quote(shown(command.GetName())))}
	}
	for _, replica := range removed {
		allowed := *replica
		allowed.NameAllowed = true
		a.setReplica(allowed)
	}
	return Result{}
}
