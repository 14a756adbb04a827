package fsm

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// maxLockouts is the most lockouts (refused or delayed registrations) in a list. Unauthenticated
	// clients can cause any number of them.
	maxLockouts = 200
	// maxLockoutBytes is the maximum encoded size of one lockout.
	maxLockoutBytes = 2048
	// lockoutRetention is how long a lockout is shown if its node never registers.
	lockoutRetention = 24 * time.Hour
	// LockoutRenewal is the age at which a replica proposes a lockout again, if its node still tries.
	LockoutRenewal = 10 * time.Minute
)

// Lockouts lists the nodes whose registration was refused or delayed, oldest first (protocol A10). It
// has at most one entry for each node, and one for each host whose nodes sent no id. A list is
// replaced, never changed in place.
type Lockouts []*slimcppb.Lockout

// Lockouts returns the lockouts that are no older than lockoutRetention at the time now.
func (t *tables) Lockouts(now time.Time) Lockouts {
	old := 0
	for old < len(t.lockouts) && now.Sub(timeFromProto(t.lockouts[old].GetUnixNanos())) > lockoutRetention {
		old++
	}
	return t.lockouts[old:]
}

// Of returns the lockout of a node or, if nodeID is empty, of the address's host. It returns nil if
// there is none.
func (list Lockouts) Of(nodeID, address string) *slimcppb.Lockout {
	host := func(address string) string { return address[:strings.LastIndexByte(address, ':')+1] }
	for _, lockout := range list {
		if lockout.GetNodeId() == nodeID && (nodeID != "" || host(lockout.GetAddress()) == host(address)) {
			return lockout
		}
	}
	return nil
}

// Without returns a copy of the list without the given lockouts.
func (list Lockouts) Without(dropped ...*slimcppb.Lockout) Lockouts {
	return slices.DeleteFunc(slices.Clone(list), func(lockout *slimcppb.Lockout) bool { return slices.Contains(dropped, lockout) })
}

// withoutGroup returns a copy of the list without the lockouts of a group.
func (list Lockouts) withoutGroup(group string) Lockouts {
	return slices.DeleteFunc(slices.Clone(list), func(lockout *slimcppb.Lockout) bool { return lockout.GetGroup() == group })
}

// Admitted returns a copy of the list without the lockouts of a node that has registered, and of its host.
func (list Lockouts) Admitted(nodeID, address string) Lockouts {
	return list.Without(list.Of(nodeID, ""), list.Of("", address))
}

// IsFull reports whether a lockout of a further node would displace one.
func (list Lockouts) IsFull() bool { return len(list) >= maxLockouts }

// DisplacedLockout returns the lockout that a list loses if one is added for a further node, or nil. A
// full list loses the oldest lockout of an unknown node, which may be the added one, so that made-up ids
// cannot hide the fleet's own nodes.
func (t *tables) DisplacedLockout(list Lockouts, added *slimcppb.Lockout) *slimcppb.Lockout {
	if !list.IsFull() || list.Of(added.GetNodeId(), added.GetAddress()) != nil {
		return nil
	}
	isUnknown := func(lockout *slimcppb.Lockout) bool { return !t.nodes.has(&Node{ID: lockout.GetNodeId()}) }
	if oldest := slices.IndexFunc(list, isUnknown); oldest >= 0 {
		return list[oldest]
	}
	if isUnknown(added) {
		return added
	}
	return list[0]
}

// WithLockout returns a copy of the list with a lockout added, in place of its node's former one or of
// the one that it displaces.
func (t *tables) WithLockout(list Lockouts, added *slimcppb.Lockout) Lockouts {
	return append(slices.Clip(list), added).Without(list.Of(added.GetNodeId(), added.GetAddress()), t.DisplacedLockout(list, added))
}

// RecordsRetries reports whether the active schema lets a lockout say that its node retries.
func (t *tables) RecordsRetries() bool { return t.meta.ActiveSchema >= retriesSchema }

// IsLockoutCurrent reports whether a lockout is so recent that its node may still be trying. It is false for nil.
func IsLockoutCurrent(lockout *slimcppb.Lockout, now time.Time) bool {
	return lockout != nil && now.Sub(timeFromProto(lockout.GetUnixNanos())) < 2*LockoutRenewal
}

// IsRetrying reports whether the node of a lockout tries again by itself, and is not known to have stopped.
func IsRetrying(lockout *slimcppb.Lockout, now time.Time) bool {
	return lockout.GetRetries() && IsLockoutCurrent(lockout, now)
}

func (a *applier) recordLockouts(command *slimcppb.NoteLockouts) Result {
	if len(command.GetLockouts()) > maxLockouts {
		return Result{Err: fmt.Errorf("%w: more than %d lockouts", ErrInvalid, maxLockouts)}
	}
	a.lockouts = a.Lockouts(a.now())
	for _, lockout := range command.GetLockouts() {
		lockout = proto.CloneOf(lockout)
		lockout.UnixNanos = timeToProto(a.now())
		lockout.Retries = lockout.GetRetries() && a.RecordsRetries()
		if !a.registeredSinceLockout(lockout) && proto.Size(lockout) <= maxLockoutBytes {
			a.lockouts = a.WithLockout(a.lockouts, lockout)
		}
	}
	return Result{}
}

// registeredSinceLockout reports whether a node that was refused has registered after all, while the
// command that records the refusal was in flight.
func (t *tables) registeredSinceLockout(lockout *slimcppb.Lockout) bool {
	node, ok := t.Node(lockout.GetNodeId())
	return ok && slices.ContainsFunc(node.Sessions, func(s Session) bool { return s.Epoch > lockout.GetIndex() })
}

func (v *validator) validateLockouts() {
	if n := len(v.lockouts); n > maxLockouts {
		v.addProblem("there are %d lockouts, at most %d are kept", n, maxLockouts)
	}
	for _, lockout := range v.lockouts {
		if proto.Size(lockout) > maxLockoutBytes {
			v.addProblem("a lockout has more than %d bytes", maxLockoutBytes)
		}
	}
}
