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
	// maxInvitations is the most invitations that the state keeps. At the limit, a new one evicts a
	// closed or expired one.
	maxInvitations = 1000
	// invitationRetention is how long an invitation is kept after it expires, so that its site gets the
	// reason for the refusal.
	invitationRetention = 24 * time.Hour
	// invitationIDBytes is how many bytes of the code's hash form an invitation's id.
	invitationIDBytes = 6
	// replacementSchema is the first schema in which an invitation can let a new site replace an evicted one.
	replacementSchema = 7
)

// The states of an invitation.
const (
	invitationOpen    = "OPEN"
	InvitationUsed    = "USED"
	invitationRevoked = "REVOKED"
	invitationVoid    = "VOID"
	invitationExpired = "EXPIRED" // derived from the expiry time, never stored
)

// ErrInvitation is wrapped by the errors that refuse to open, close or redeem an invitation.
var ErrInvitation = errors.New("the invitation")

// InvitationID returns the id of the invitation whose code has the given hash.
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

// Invitations returns the invitations that are still retained at the time now, oldest first. The caller
// must not change them.
func (t *tables) Invitations(now time.Time) []*slimcppb.Invitation {
	return slices.DeleteFunc(slices.Clone(t.invitations), func(invitation *slimcppb.Invitation) bool {
		return now.Sub(timeFromProto(invitation.GetExpiresUnixNanos())) > invitationRetention
	})
}

// Invitation returns the invitation with the given id, or nil.
func (t *tables) Invitation(id string) *slimcppb.Invitation {
	for _, invitation := range t.invitations {
		if invitation.GetId() == id {
			return invitation
		}
	}
	return nil
}

// MayInvite returns an error if an invitation for the group could not be used at present to set the
// group's secret (protocol A11).
func (t *tables) MayInvite(group string, replace bool) error {
	eviction, evicted := t.Eviction(group, "")
	switch _, hasSecret := t.Secret(group); {
	case !t.hasSiblingSchema():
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

// CheckOpen returns an error unless the invitation, which may be nil, is open at the time now.
func CheckOpen(invitation *slimcppb.Invitation, now time.Time) error {
	switch InvitationState(invitation, now) {
	case invitationOpen:
		return nil
	case invitationExpired:
		return fmt.Errorf("%w has expired at %s", ErrInvitation, timeFromProto(invitation.GetExpiresUnixNanos()).Format(time.RFC3339))
	case InvitationUsed:
		return fmt.Errorf("%w has been used", ErrInvitation)
	case invitationRevoked:
		return fmt.Errorf("%w has been revoked, or another one of its group has been used: ask for a new one", ErrInvitation)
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
	kept := a.Invitations(a.commandTime())
	if len(kept) >= maxInvitations {
		closed := slices.IndexFunc(kept, func(invitation *slimcppb.Invitation) bool {
			return InvitationState(invitation, a.commandTime()) != invitationOpen
		})
		if closed < 0 {
			return Result{Err: fmt.Errorf("%w would be one more than %d open ones: revoke some", ErrInvitation, maxInvitations)}
		}
		kept = slices.Delete(kept, closed, closed+1)
	}
	a.invitations = append(kept, &slimcppb.Invitation{
		Id: id, Group: group, State: invitationOpen, Replace: command.GetReplace(), CodeHash: command.GetCodeHash(),
		ExpiresUnixNanos: timeToProto(a.commandTime().Add(time.Duration(command.GetLifeNanos()))),
	})
	return Result{}
}

// closeInvitations returns a copy of the list of invitations, in which each open invitation for which
// chosen is true is set to state.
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
	if err := CheckOpen(revoked, a.commandTime()); err != nil {
		return Result{Err: err}
	}
	a.invitations = a.closeInvitations(invitationRevoked, func(invitation *slimcppb.Invitation) bool { return invitation == revoked })
	return Result{}
}

// revokeInvitations revokes a group's open invitations, so that none of them brings a removed or evicted
// group back, or takes a group from the site that has joined.
func (a *applier) revokeInvitations(group string) {
	a.invitations = a.closeInvitations(invitationRevoked, func(invitation *slimcppb.Invitation) bool { return invitation.GetGroup() == group })
}

// CheckRedeemedSecret returns an error unless a site's secret is new. With one that the group has or had,
// the machine that the site replaces could register too.
func (t *tables) CheckRedeemedSecret(secret *slimcppb.GroupSecret, now time.Time) error {
	if containsSecret(t.secretsOf(secret.GetGroup()).stored(), secret) || t.HasEnded(secret, now) {
		return fmt.Errorf("%w needs a new secret, and this one has been used in the cluster", ErrInvitation)
	}
	return nil
}

// redeem uses up an invitation, closes the group's others, and sets the group's secret. Of several sites
// with the same code only the first succeeds, and that site may repeat the call.
func (a *applier) redeem(command *slimcppb.Redeem) Result {
	used, secret := a.Invitation(InvitationID(command.GetCodeHash())), secretFromProto(command.GetSecret(), a.index())
	if !bytes.Equal(used.GetCodeHash(), command.GetCodeHash()) || used.GetGroup() != secret.Group {
		used = nil
	}
	if present, ok := a.Secret(secret.Group); ok && used.GetState() == InvitationUsed && bytes.Equal(present.Value, secret.Value) {
		return Result{}
	}
	if err := cmp.Or(CheckOpen(used, a.commandTime()), a.MayInvite(secret.Group, used.GetReplace())); err != nil {
		return Result{Err: err}
	}
	if err := a.CheckRedeemedSecret(command.GetSecret(), a.commandTime()); err != nil && a.RemembersSecrets() {
		return Result{Err: err}
	}
	result := a.setSecret(secret, 0)
	if result.Err == nil {
		a.invitations = a.closeInvitations(InvitationUsed, func(invitation *slimcppb.Invitation) bool { return invitation == used })
		if a.RemembersSecrets() {
			a.revokeInvitations(secret.Group)
		}
		if a.meta.ActiveSchema >= replacementSchema {
			// The eviction can end here, since the evicted machines' secret has just been replaced. An
			// eviction revokes all open invitations, so this invitation was created after it.
			a.evictions.delete(Eviction{Group: secret.Group})
		}
	}
	return result
}

func (v *validator) validateInvitations() {
	if n := len(v.invitations); n > maxInvitations {
		v.addProblem("there are %d invitations, at most %d are kept", n, maxInvitations)
	}
	for _, invitation := range v.invitations {
		v.validateGroupName(invitation.GetGroup(), "an invitation")
	}
}

// MayLink reports whether the topology would link a group with a present group, with one of the
// expected groups, or with any group that joins later. It is always true for a template, whose output
// is not known in advance.
func (t *tables) MayLink(group string, expected ...string) bool {
	groups := slices.Concat(t.presentGroups(), expected, []string{group, "not-" + group})
	slices.Sort(groups)
	return UsesTemplate(t.fleet) || len(t.buildGraph(slices.Compact(groups)).Neighbors(group)) > 0
}
