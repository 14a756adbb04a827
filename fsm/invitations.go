package fsm

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// maxInvitations bounds those that are kept. Closed and expired ones make room.
	maxInvitations = 1000
	// invitationRetention is how long after its end one is kept, so that its site is told why it fails.
	invitationRetention = 24 * time.Hour
	// invitationIDBytes of a code's hash name its invitation.
	invitationIDBytes = 6
	// replacementSchema is the first in which a site can take the place of an evicted one.
	replacementSchema = 7
)

// The states of an invitation.
const (
	invitationOpen    = "OPEN"
	InvitationUsed    = "USED"
	invitationRevoked = "REVOKED"
	invitationVoid    = "VOID"
	invitationExpired = "EXPIRED" // It is never stored.
)

// ErrInvitation is wrapped by the errors that refuse to open, close or redeem an invitation.
var ErrInvitation = errors.New("the invitation")

// InvitationID names the invitation whose code has a hash.
func InvitationID(hash []byte) string {
	return hex.EncodeToString(hash[:min(len(hash), invitationIDBytes)])
}

// InvitationState returns the state of an invitation at a time.
func InvitationState(invitation *slimcppb.Invitation, now time.Time) string {
	if invitation.GetState() == invitationOpen && now.UnixNano() >= invitation.GetExpiresUnixNanos() {
		return invitationExpired
	}
	return invitation.GetState()
}

// Invitations returns those that are kept at a time, the oldest first. Nobody may change them.
func (t *tables) Invitations(now time.Time) []*slimcppb.Invitation {
	return slices.DeleteFunc(slices.Clone(t.invitations), func(invitation *slimcppb.Invitation) bool {
		return now.Sub(timeFromProto(invitation.GetExpiresUnixNanos())) > invitationRetention
	})
}

// Invitation returns the one with an id, or nil.
func (t *tables) Invitation(id string) *slimcppb.Invitation {
	for _, invitation := range t.invitations {
		if invitation.GetId() == id {
			return invitation
		}
	}
	return nil
}

// MayInvite says why a site could not give a group its secret now (protocol A11).
func (t *tables) MayInvite(group string, replace bool) error {
	eviction, evicted := t.Eviction(group, "")
	switch _, hasSecret := t.Secret(group); {
	case !t.witnesses():
		return ErrInactiveSchema
	case authOf(t.fleet) != SharedSecret:
		return fmt.Errorf("%w needs topology.registration_auth of type %s, and it is %s", ErrInvitation, SharedSecret, authOf(t.fleet))
	case evicted && !eviction.UntilSecret && t.meta.ActiveSchema < replacementSchema:
		return fmt.Errorf(`%w is for group %s, which is evicted until "slim-cp group allow"`, ErrInvitation, group)
	case evicted && !eviction.UntilSecret && !replace:
		return fmt.Errorf("%w is for group %s, which is evicted: only one made with --replace lets a new site in", ErrInvitation, group)
	case hasSecret && !replace:
		return fmt.Errorf("%w is for group %s, which has a secret: only one made with --replace can replace that", ErrInvitation, group)
	}
	return nil
}

// CheckOpen says why an invitation, which may be nil, is not open at a time.
func CheckOpen(invitation *slimcppb.Invitation, now time.Time) error {
	switch InvitationState(invitation, now) {
	case invitationOpen:
		return nil
	case invitationExpired:
		return fmt.Errorf("%w has expired at %s", ErrInvitation, timeFromProto(invitation.GetExpiresUnixNanos()).Format(time.RFC3339))
	case InvitationUsed:
		return fmt.Errorf("%w has been used", ErrInvitation)
	case invitationRevoked:
		return fmt.Errorf("%w has been revoked", ErrInvitation)
	case invitationVoid:
		return fmt.Errorf("%w is void, since the cluster has been restored or recovered, or its clock set back", ErrInvitation)
	}
	return fmt.Errorf("%w is not known: it is of another cluster, or has expired long ago", ErrInvitation)
}

func (a *applier) invite(command *slimcppb.Invite) Result {
	group, id := command.GetGroup(), InvitationID(command.GetCodeHash())
	if err := a.MayInvite(group, command.GetReplace()); err != nil {
		return Result{Err: err}
	}
	if CheckGroup(group) != nil || len(command.GetCodeHash()) != sha256.Size || a.Invitation(id) != nil {
		return Result{Err: fmt.Errorf("%w: an invitation needs a group, and the hash of a new code", ErrInvalid)}
	}
	kept := a.Invitations(a.stamped())
	if len(kept) >= maxInvitations {
		closed := slices.IndexFunc(kept, func(invitation *slimcppb.Invitation) bool {
			return InvitationState(invitation, a.stamped()) != invitationOpen
		})
		if closed < 0 {
			return Result{Err: fmt.Errorf("%w would be one more than %d open ones: revoke some", ErrInvitation, maxInvitations)}
		}
		kept = slices.Delete(kept, closed, closed+1)
	}
	a.invitations = append(kept, &slimcppb.Invitation{
		Id: id, Group: group, State: invitationOpen, Replace: command.GetReplace(), CodeHash: command.GetCodeHash(),
		ExpiresUnixNanos: timeToProto(a.stamped().Add(time.Duration(command.GetLifeNanos()))),
	})
	return Result{}
}

// closeInvitations returns the invitations after some open ones have got another state.
func (t *tables) closeInvitations(state string, chosen func(*slimcppb.Invitation) bool) []*slimcppb.Invitation {
	all := slices.Clone(t.invitations)
	for i, invitation := range all {
		if invitation.GetState() == invitationOpen && chosen(invitation) {
			all[i] = proto.CloneOf(invitation)
			all[i].State = state
		}
	}
	return all
}

func (a *applier) revoke(command *slimcppb.Revoke) Result {
	revoked := a.Invitation(command.GetId())
	if err := CheckOpen(revoked, a.stamped()); err != nil {
		return Result{Err: err}
	}
	a.invitations = a.closeInvitations(invitationRevoked, func(invitation *slimcppb.Invitation) bool { return invitation == revoked })
	return Result{}
}

// revokeInvitations keeps a group that is removed or evicted from returning by an earlier invitation.
func (a *applier) revokeInvitations(group string) {
	a.invitations = a.closeInvitations(invitationRevoked, func(invitation *slimcppb.Invitation) bool { return invitation.GetGroup() == group })
}

// redeem decides which of several sites gets the group. The one that has got it may ask again.
func (a *applier) redeem(command *slimcppb.Redeem) Result {
	used, secret := a.Invitation(InvitationID(command.GetCodeHash())), secretFromProto(command.GetSecret(), a.index())
	if !bytes.Equal(used.GetCodeHash(), command.GetCodeHash()) || used.GetGroup() != secret.Group {
		used = nil
	}
	if present, ok := a.Secret(secret.Group); ok && used.GetState() == InvitationUsed && bytes.Equal(present.Value, secret.Value) {
		return Result{}
	}
	if err := cmp.Or(CheckOpen(used, a.stamped()), a.MayInvite(secret.Group, used.GetReplace())); err != nil {
		return Result{Err: err}
	}
	result := a.setSecret(secret, 0)
	if result.Err == nil {
		a.invitations = a.closeInvitations(InvitationUsed, func(invitation *slimcppb.Invitation) bool { return invitation == used })
		if a.meta.ActiveSchema >= replacementSchema {
			// The evicted machines' secret ends in the same step. An eviction revokes the open
			// invitations, so this one was made after it.
			a.evictions.delete(Eviction{Group: secret.Group})
		}
	}
	return result
}

func (j *judge) judgeInvitations() {
	if n := len(j.invitations); n > maxInvitations || n > 0 && !j.witnesses() {
		j.say("there are %d invitations under schema %d", n, j.meta.ActiveSchema)
	}
	for _, invitation := range j.invitations {
		j.group(invitation.GetGroup(), "an invitation")
	}
}

// MayLink reports whether the topology would link a group with one that is present, with one of some
// expected ones, or with whatever group comes next. What a template will make of it is not known before.
func (t *tables) MayLink(group string, expected ...string) bool {
	groups := slices.Concat(t.presentGroups(), expected, []string{group, "not-" + group})
	slices.Sort(groups)
	return UsesTemplate(t.fleet) || len(t.expand(slices.Compact(groups)).Neighbors(group)) > 0
}
