package fsm

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func codeHash(code string) []byte {
	hash := sha256.Sum256([]byte(code))
	return hash[:]
}

func inviteCommand(group, code string, replace bool) *slimcppb.Command {
	return &slimcppb.Command{Payload: &slimcppb.Command_Invite{Invite: &slimcppb.Invite{
		Group: group, CodeHash: codeHash(code), LifeNanos: int64(time.Hour), Replace: replace,
	}}}
}

func revokeCommand(code string) *slimcppb.Command {
	return &slimcppb.Command{Payload: &slimcppb.Command_Revoke{Revoke: &slimcppb.Revoke{Id: InvitationID(codeHash(code))}}}
}

func redeemCommand(group, code, letter string) *slimcppb.Command {
	return &slimcppb.Command{Payload: &slimcppb.Command_Redeem{Redeem: &slimcppb.Redeem{CodeHash: codeHash(code), Secret: letterSecret(group, letter)}}}
}

func (h *history) goldenInvitations() {
	for _, code := range []string{"used", "revoked", "open"} {
		h.must(inviteCommand("site-"+code, code, false))
	}
	h.must(redeemCommand("site-used", "used", "u"))
	h.must(revokeCommand("revoked"))
}

func invited(t *testing.T) *history {
	h := newHistoryOf(t, SchemaVersion)
	h.fileWith(SharedSecret, "hub")
	h.must(inviteCommand("a", "code", false))
	return h
}

func TestInvitationServesOneSiteWhichMayAskAgain(t *testing.T) {
	h := invited(t)
	h.refuse(redeemCommand("hub", "code", "x"), ErrInvitation)
	sameID := redeemCommand("a", "code", "x")
	sameID.GetRedeem().CodeHash[invitationIDBytes]++
	h.refuse(sameID, ErrInvitation)
	h.must(evictCommand("a", "stolen")) // That of one node revokes nothing.
	h.must(redeemCommand("a", "code", "x"))
	h.reopen()
	h.refuse(redeemCommand("a", "code", "y"), ErrInvitation)
	h.clock = h.clock.Add(2 * time.Hour)
	h.must(redeemCommand("a", "code", "x"))

	h.must(setSecretCommand("a", "n", 0))
	h.refuse(redeemCommand("a", "code", "x"), ErrInvitation) // It does not bring a replaced secret back.
	h.refuse(inviteCommand("a", "second", false), ErrInvitation)
	h.must(inviteCommand("a", "second", true))
	h.must(redeemCommand("a", "second", "y"))
	if secret, _ := h.view().Secret("a"); !bytes.Equal(secret.Value, letterSecret("a", "y").GetSecret()) || secret.Old != nil {
		t.Errorf("the secret is %+v", secret)
	}
}

func TestClosedInvitationChangesNothing(t *testing.T) {
	remove := &slimcppb.Command{Payload: &slimcppb.Command_RemoveGroup{RemoveGroup: &slimcppb.RemoveGroup{Group: "a", AnyTopology: true}}}
	for _, c := range []struct {
		close func(*history)
		want  string
	}{
		{func(h *history) { h.clock = h.clock.Add(time.Hour - time.Second) }, "has expired"}, // The command takes the last second.
		{func(h *history) { h.must(revokeCommand("code")) }, "has been revoked"},
		{func(h *history) { h.must(remove) }, "has been revoked"},
		{func(h *history) { h.must(evictCommand("a", "")); h.must(readmitCommand("a", "")) }, "has been revoked"},
		{func(h *history) { h.restore(snapshotBytes(t, h.store)) }, "is void"},
		{func(h *history) { h.fileWith(NoAuth) }, "needs topology.registration_auth"},
		{func(h *history) { h.fileWith(SharedSecret, "a") }, "has a secret"},
	} {
		h := invited(t)
		c.close(h)
		before, _ := h.view().Secret("a")
		err := h.apply(redeemCommand("a", "code", "x"))[0].Err
		if after, _ := h.view().Secret("a"); !errors.Is(err, ErrInvitation) || !strings.Contains(err.Error(), c.want) || !bytes.Equal(before.Value, after.Value) {
			t.Errorf("want %q: %v, and the secret is %q", c.want, err, after.Value)
		}
	}
}

func TestInvitationEndsAnEvictionForLackOfASecret(t *testing.T) {
	h := invited(t)
	h.fileWith(SharedSecret)
	h.must(inviteCommand("hub", "again", false))
	h.must(redeemCommand("hub", "again", "x"))
	if h.view().Evicted("hub", "1") {
		t.Error("the group is still evicted")
	}
}

func TestReplacementEndsEvictionAndSecretsInOneStep(t *testing.T) {
	h := invited(t)
	h.must(setSecretCommand("hub", "n", time.Hour))
	h.must(evictCommand("hub", "stolen"))
	h.must(evictCommand("hub", ""))
	h.refuse(inviteCommand("hub", "new", false), ErrInvitation)
	h.must(inviteCommand("hub", "new", true))
	equal(t, "evicted while the invitation is open", h.view().Evicted("hub", "1"), true)
	h.must(redeemCommand("hub", "new", "x"))
	equal(t, "evicted when it is used", h.view().Evicted("hub", "1"), false)
	equal(t, "the single node is evicted", h.view().Evicted("hub", "stolen"), true)
	if secret, _ := h.view().Secret("hub"); secret.Old != nil {
		t.Error("an old secret is still valid")
	}
	h.must(evictCommand("hub", ""))
	h.must(redeemCommand("hub", "new", "x"))
	equal(t, "evicted after a repeated join", h.view().Evicted("hub", "1"), true)
}

func TestEvictedGroupCannotBeInvitedUnderAnOlderSchema(t *testing.T) {
	h := newHistoryOf(t, replacementSchema-1)
	h.fileWith(SharedSecret, "hub")
	h.must(evictCommand("hub", ""))
	h.refuse(inviteCommand("hub", "new", true), ErrInvitation)
}

func TestInvitationsAreBounded(t *testing.T) {
	h := invited(t)
	for i := range maxInvitations - 1 {
		command := inviteCommand("b", fmt.Sprint(i), false)
		command.GetInvite().LifeNanos = int64(24 * time.Hour)
		h.must(command)
	}
	h.refuse(inviteCommand("b", "more", false), ErrInvitation)
	h.must(revokeCommand("7"))
	h.must(inviteCommand("b", "more", false))
	h.check()
}

func TestBackupHasNoInvitation(t *testing.T) {
	var backup bytes.Buffer
	if err := invited(t).store.Capture().Backup().Write(&backup); err != nil || bytes.Contains(backup.Bytes(), codeHash("code")) {
		t.Errorf("the backup has the hash, or: %v", err)
	}
}

func TestFileThatTakesTheLastSecretAwayRevokesInvitations(t *testing.T) {
	h := invited(t)
	h.must(inviteCommand("hub", "earlier", true))
	h.fileWith(SharedSecret)
	h.refuse(redeemCommand("hub", "earlier", "x"), ErrInvitation)
	h.must(inviteCommand("hub", "later", false))
	h.must(leaderCommand(testTerm, "cp-1", "boot-1"))
	h.must(redeemCommand("hub", "later", "x"))
}

func TestInvitationSaysHowItEndedForADay(t *testing.T) {
	h := invited(t)
	expires := h.clock.Add(time.Hour)
	h.must(redeemCommand("a", "code", "x"))
	h.must(evictCommand("a", ""))
	if kept := h.view().Invitations(expires.Add(24 * time.Hour)); len(kept) != 1 || kept[0].GetState() != InvitationUsed {
		t.Errorf("a day after its end: %v", kept)
	}
	equal(t, "invitations after that day", len(h.view().Invitations(expires.Add(25*time.Hour))), 0)
}
