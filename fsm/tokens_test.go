package fsm

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/suite"
)

// requireSecret has the nodes of a group prove it.
func (h *history) requireSecret(group string) {
	h.t.Helper()
	h.must(&slimcppb.Command{Payload: &slimcppb.Command_SetFleetConfig{SetFleetConfig: &slimcppb.SetFleetConfig{
		Config: &slimcppb.FleetConfig{
			RegistrationAuth: SharedSecret,
			Secrets:          []*slimcppb.GroupSecret{{Group: group, Secret: []byte(strings.Repeat("s", MinSecretBytes))}},
		},
	}}})
}

// registerWith asks for a session with the token of that hash, "" being none.
func (h *history) registerWith(name SessionName, group, node, hash string, change func(*slimcppb.RegisterNode)) error {
	h.t.Helper()
	command := registerCommand(name, group, node, "")
	register := command.GetRegisterNode()
	if hash != "" {
		register.TokenHash = []byte(hash)
		register.TokenExpiresUnixNanos = h.clock.Add(time.Hour).UnixNano()
	}
	if change != nil {
		change(register)
	}
	return h.apply(command)[0].Err
}

func TestATokenOpensASingleSession(t *testing.T) {
	h := newHistory(t)
	h.requireSecret("a")
	first := h.sessionName()
	if err := h.registerWith(first, "a", "n", "token", nil); err != nil {
		t.Fatal(err)
	}
	if err := h.registerWith(first, "a", "n", "token", nil); err != nil {
		t.Errorf("the same session again: %v", err)
	}
	if err := h.registerWith(h.sessionName(), "a", "n", "token", nil); !errors.Is(err, ErrReplayed) {
		t.Errorf("another session with the token: %v", err)
	}
	if err := h.registerWith(h.sessionName(), "a", "n", "other token", nil); err != nil {
		t.Errorf("another session with another token: %v", err)
	}
	resumed := func(r *slimcppb.RegisterNode) { r.Resumed = true }
	if err := h.registerWith(h.sessionName(), "a", "n", "token", resumed); err != nil {
		t.Errorf("another session of the same stream: %v", err)
	}
}

func TestAUsedTokenIsForgottenWhenItExpires(t *testing.T) {
	h := newHistory(t)
	h.requireSecret("a")
	if err := h.registerWith(h.sessionName(), "a", "n", "token", nil); err != nil {
		t.Fatal(err)
	}
	h.clock = h.clock.Add(time.Hour)
	if err := h.registerWith(h.sessionName(), "a", "n", "later token", nil); err != nil {
		t.Fatal(err)
	}
	if tokens := h.view().tokens.len(); tokens != 1 {
		t.Errorf("%d tokens are remembered, one of them expired", tokens)
	}
}

// The used tokens that are remembered are bounded: of too many, those go that expire
// first.
func TestUsedTokensAreBounded(t *testing.T) {
	suite.Heavy(t)
	h := newHistory(t)
	h.requireSecret("a")
	first, second := h.sessionName(), h.sessionName()
	if err := errors.Join(h.registerWith(first, "a", "n1", "first", nil), h.registerWith(second, "a", "n2", "second", nil)); err != nil {
		t.Fatal(err)
	}
	later := h.clock.Add(2 * time.Hour)
	filling := &applier{tables: &h.store.state}
	for i := 2; i < maxTokens; i++ {
		filling.setToken(usedToken{hash: fmt.Sprintf("t%d", i), session: SessionName{Counter: uint64(i)}, expires: later})
	}
	if err := h.registerWith(h.sessionName(), "a", "n3", "another", nil); err != nil {
		t.Fatal(err)
	}
	equal(t, "tokens", h.view().tokens.len(), maxTokens)
	equal(t, "tokens in order of their end", h.view().tokenExpires.len(), maxTokens)
	never := time.Time{}
	for hash, want := range map[string]bool{"first": false, "second": true, "t2": true, "another": true} {
		equal(t, hash+" is remembered", h.view().TokenUsed(hash, SessionName{}, never), want)
	}
}

// Judged by one secret, applied when the group has another one.
func TestARegistrationVerifiedByAnOldSecretIsSentBack(t *testing.T) {
	h := newHistory(t)
	h.requireSecret("a")
	secret, _ := h.view().Secret("a")
	judged := func(r *slimcppb.RegisterNode) { r.SecretIndex = secret.Index }
	if err := h.registerWith(h.sessionName(), "a", "n", "token", judged); err != nil {
		t.Fatal(err)
	}
	h.requireSecret("a") // which makes it another one
	if err := h.registerWith(h.sessionName(), "a", "n", "second token", judged); !errors.Is(err, ErrReauthenticate) {
		t.Errorf("a token of the old secret: %v", err)
	}
	secret, _ = h.view().Secret("a")
	if err := h.registerWith(h.sessionName(), "a", "n", "second token", judged); err != nil {
		t.Errorf("judged again: %v", err)
	}
}

// Read while nobody had to prove anything, applied after that has changed.
func TestARegistrationThatNobodyVerifiedIsSentBack(t *testing.T) {
	h := newHistory(t)
	h.requireSecret("a")
	name := h.sessionName()
	provisional := func(r *slimcppb.RegisterNode) { r.Resumed, r.ProvisionalEpoch = true, 1 }
	for what, change := range map[string]func(*slimcppb.RegisterNode){"new": nil, "provisional": provisional} {
		if err := h.registerWith(name, "a", "n", "", change); !errors.Is(err, ErrReauthenticate) {
			t.Errorf("%s registration without a token: %v", what, err)
		}
	}
	if _, known := h.view().Node("a/n"); known {
		t.Error("the node is registered")
	}
	if err := h.registerWith(name, "a", "n", "token", nil); err != nil {
		t.Errorf("the same registration with its token: %v", err)
	}
	if err := h.registerWith(h.sessionName(), "b", "n", "", nil); !errors.Is(err, ErrNoSecret) {
		t.Errorf("node of a group without a secret: %v", err)
	}
}
