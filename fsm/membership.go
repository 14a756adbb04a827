package fsm

import (
	"fmt"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/internal/text/unicode15"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// MembershipKeyBytes is the length of a membership key.
	MembershipKeyBytes = 32
	// maxMembershipKeys is how many membership keys the state keeps. A member that misses that many
	// removals of replicas has to join again.
	maxMembershipKeys = 256
)

// MembershipKeys returns the keys by which replicas prove their membership, the oldest
// first. The caller must not change them.
func (t *tables) MembershipKeys() []*slimcppb.MembershipKey { return t.membershipKeys }

// addMembershipKey appends a new membership key. One log entry adds at most one key, since the entry's
// index identifies the key.
func (a *applier) addMembershipKey(value []byte) {
	keys := a.membershipKeys
	if a.meta.ActiveSchema < securitySchema || len(value) != MembershipKeyBytes {
		return
	}
	if len(keys) > 0 && keys[len(keys)-1].GetIndex() == a.index() {
		keys = keys[:len(keys)-1]
	}
	keys = append(slices.Clip(keys), &slimcppb.MembershipKey{Index: a.index(), Value: value})
	a.membershipKeys = keys[max(0, len(keys)-maxMembershipKeys):]
}

func (v *validator) validateMembershipKeys() {
	last := uint64(0)
	for _, key := range v.membershipKeys {
		v.checkIndex(key.GetIndex(), "the index of a membership key")
		if key.GetIndex() <= last || len(key.GetValue()) != MembershipKeyBytes {
			v.addProblem("membership key %d is out of order, or does not have %d bytes", key.GetIndex(), MembershipKeyBytes)
		}
		last = key.GetIndex()
	}
}

// ReplicaName returns the name part of a replica id, which consists of the name, a hyphen and eight
// hexadecimal digits.
func ReplicaName(replicaID string) string {
	if at := strings.LastIndexByte(replicaID, '-'); at > 0 {
		return replicaID[:at]
	}
	return replicaID
}

// removedReplicasNamed returns the removed replicas with the given name. Case is ignored, as in certificates.
func (t *tables) removedReplicasNamed(name string) []*Replica {
	return slices.DeleteFunc(slices.Collect(t.Replicas()), func(r *Replica) bool {
		return !r.Removed || !unicode15.EqualFold(ReplicaName(r.ID), name)
	})
}

// NameAllowed reports whether replicas of this name were removed, and an operator has allowed the name since.
func (t *tables) NameAllowed(name string) bool {
	return len(t.removedReplicasNamed(name)) > 0 && !t.NameDenied(name)
}

// NameDenied reports whether a replica of this name was removed, and no operator has
// allowed the name since.
func (t *tables) NameDenied(name string) bool {
	return t.meta.ActiveSchema >= securitySchema &&
		slices.ContainsFunc(t.removedReplicasNamed(name), func(r *Replica) bool { return !r.NameAllowed })
}

func (a *applier) allowReplica(command *slimcppb.AllowReplica) Result {
	removed := a.removedReplicasNamed(command.GetName())
	if len(removed) == 0 {
		return Result{Err: fmt.Errorf("%w: no replica named %s was removed", ErrInvalid, unicode15.Quote(shortenValue(command.GetName())))}
	}
	for _, replica := range removed {
		allowed := *replica
		allowed.NameAllowed = true
		a.setReplica(allowed)
	}
	return Result{}
}
