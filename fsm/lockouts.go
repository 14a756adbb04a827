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
	// maxLockouts bounds a list of them: strangers can cause any number.
	maxLockouts = 200
	// maxLockoutBytes bounds each.
	maxLockoutBytes = 2048
	// lockoutRetention is how long one is shown if its node never registers.
	lockoutRetention = 24 * time.Hour
)

// Lockouts say which nodes were refused or held back, the oldest first (protocol A10). A node has one
// at most, and so has a host whose nodes gave no id. A list is replaced, never changed.
type Lockouts []*slimcppb.Lockout

// Lockouts returns those that are recent at a time.
func (t *tables) Lockouts(now time.Time) Lockouts {
	old := 0
	for old < len(t.lockouts) && now.Sub(timeFromProto(t.lockouts[old].GetUnixNanos())) > lockoutRetention {
		old++
	}
	return t.lockouts[old:]
}

// Of returns the lockout of a node, or without an id that of the address's host; nil if there is none.
func (list Lockouts) Of(nodeID, address string) *slimcppb.Lockout {
	host := func(address string) string { return address[:strings.LastIndexByte(address, ':')+1] }
	for _, lockout := range list {
		if lockout.GetNodeId() == nodeID && (nodeID != "" || host(lockout.GetAddress()) == host(address)) {
			return lockout
		}
	}
	return nil
}

// Without returns the list less some of its elements.
func (list Lockouts) Without(dropped ...*slimcppb.Lockout) Lockouts {
	return slices.DeleteFunc(slices.Clone(list), func(lockout *slimcppb.Lockout) bool { return slices.Contains(dropped, lockout) })
}

// outside returns the list less those of a group.
func (list Lockouts) outside(group string) Lockouts {
	return slices.DeleteFunc(slices.Clone(list), func(lockout *slimcppb.Lockout) bool { return lockout.GetGroup() == group })
}

// Admitted returns the list after a node has registered from an address.
func (list Lockouts) Admitted(nodeID, address string) Lockouts {
	return list.Without(list.Of(nodeID, ""), list.Of("", address))
}

// WithLockout returns a list with one more. In a full one it displaces the oldest that is not of a
// known node, so made-up ids cannot hide the fleet's own.
func (t *tables) WithLockout(list Lockouts, added *slimcppb.Lockout) Lockouts {
	list = append(list.Without(list.Of(added.GetNodeId(), added.GetAddress())), added)
	if len(list) <= maxLockouts {
		return list
	}
	stranger := slices.IndexFunc(list, func(lockout *slimcppb.Lockout) bool { return !t.nodes.has(&Node{ID: lockout.GetNodeId()}) })
	return list.Without(list[max(stranger, 0)])
}

func (a *applier) noteLockouts(command *slimcppb.NoteLockouts) Result {
	if len(command.GetLockouts()) > maxLockouts {
		return Result{Err: fmt.Errorf("%w: more than %d lockouts", ErrInvalid, maxLockouts)}
	}
	a.lockouts = a.Lockouts(a.now())
	for _, lockout := range command.GetLockouts() {
		lockout = proto.CloneOf(lockout)
		lockout.UnixNanos = timeToProto(a.now())
		if !a.registeredSince(lockout) && proto.Size(lockout) <= maxLockoutBytes {
			a.lockouts = a.WithLockout(a.lockouts, lockout)
		}
	}
	return Result{}
}

// registeredSince reports whether the node got in while the news of its lockout was on the way.
func (t *tables) registeredSince(lockout *slimcppb.Lockout) bool {
	node, ok := t.Node(lockout.GetNodeId())
	return ok && slices.ContainsFunc(node.Sessions, func(s Session) bool { return s.Epoch > lockout.GetIndex() })
}

func (j *judge) judgeLockouts() {
	if n := len(j.lockouts); n > maxLockouts || n > 0 && !j.witnesses() {
		j.say("there are %d lockouts under schema %d", n, j.meta.ActiveSchema)
	}
	for _, lockout := range j.lockouts {
		if proto.Size(lockout) > maxLockoutBytes {
			j.say("a lockout has more than %d bytes", maxLockoutBytes)
		}
	}
}
