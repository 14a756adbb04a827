package fsm

import "testing"

func TestInvitationGivesNoOtherGroupASecret(t *testing.T) {
	h := invited(t)
	h.must(inviteCommand("a", "replacing", true))
	h.refuse(redeemCommand("b", "code", "x"), ErrInvitation)
	h.refuse(redeemCommand("hub", "replacing", "x"), ErrInvitation)
	h.must(redeemCommand("a", "code", "x"))
}
