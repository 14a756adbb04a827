package fsm

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func secretOfLetter(group, letter string) *slimcppb.GroupSecret {
	return &slimcppb.GroupSecret{Group: group, Secret: bytes.Repeat([]byte(letter), MinSecretBytes)}
}

// secretSetters give a group a secret through the API, and through the fleet configuration.
var secretSetters = map[string]func(h *history, secret *slimcppb.GroupSecret){
	"API": func(h *history, secret *slimcppb.GroupSecret) {
		h.setConfig(fleetWith(SharedSecret, nil))
		h.must(&slimcppb.Command{Payload: &slimcppb.Command_AddGroup{AddGroup: &slimcppb.AddGroup{Secret: secret}}})
	},
	"file": func(h *history, secret *slimcppb.GroupSecret) {
		h.setConfig(&slimcppb.FleetConfig{RegistrationAuth: SharedSecret, Secrets: []*slimcppb.GroupSecret{secret}})
	},
}

// letterOfSecret returns the first letter of a group's secret, or "".
func (h *history) letterOfSecret(group string) string {
	secret, _ := h.view().Secret(group)
	return string(secret.Value[:min(1, len(secret.Value))])
}

func TestARestoreKeepsThePresentSecrets(t *testing.T) {
	for first, setFirst := range secretSetters {
		for second, setSecond := range secretSetters {
			h := newHistoryOf(t, SchemaVersion)
			setFirst(h, secretOfLetter("a", "1"))
			file := snapshotBytes(t, h.store)
			setSecond(h, secretOfLetter("a", "2"))
			info := h.restore(file)
			equal(t, first+", then "+second, h.letterOfSecret("a"), "2")
			equal(t, "warnings", strings.Join(info.RestoreWarnings(), ""), "")
		}
	}
}

func TestARestoreRevivesNoRemovedSecret(t *testing.T) {
	h, add := newHistoryOf(t, SchemaVersion), secretSetters["API"]
	add(h, secretOfLetter("removed", "1"))
	file := snapshotBytes(t, h.store)
	h.must(&slimcppb.Command{Payload: &slimcppb.Command_RemoveGroup{RemoveGroup: &slimcppb.RemoveGroup{Group: "removed"}}})
	add(h, secretOfLetter("later", "2"))
	h.restore(file)
	equal(t, "the removed secret", h.letterOfSecret("removed"), "")
	equal(t, "the later secret", h.letterOfSecret("later"), "2")
}

func (h *history) anotherCluster() *history {
	other := &history{t: h.t, store: New(), clock: h.clock, spoken: map[SessionName]uint64{}}
	other.must(&slimcppb.Command{Payload: &slimcppb.Command_InitCluster{InitCluster: &slimcppb.InitCluster{ClusterId: "other", ActiveSchema: SchemaVersion}}})
	other.must(leaderCommand(testTerm, "cp-1", "boot-1"))
	return other
}

func TestUndoingTheRestoreOfAnotherClusterDropsItsSecrets(t *testing.T) {
	h, add := newHistoryOf(t, SchemaVersion), secretSetters["API"]
	staging := h.anotherCluster()
	for _, group := range []string{"both", "later", "staging"} {
		add(staging, secretOfLetter(group, "s"))
	}
	add(h, secretOfLetter("both", "p"))
	undo := snapshotBytes(t, h.store)
	h.restore(snapshotBytes(t, staging.store))
	afterwards := snapshotBytes(t, h.store)
	h.restore(afterwards)
	equal(t, "after an ordinary restore", h.letterOfSecret("staging"), "s")
	add(h, secretOfLetter("later", "l"))
	h.restore(undo)
	equal(t, "the secrets", h.letterOfSecret("both")+h.letterOfSecret("later")+h.letterOfSecret("staging"), "pl")
}

func TestASecretThatWentWithTheAuthenticationComesBackOnlyByForce(t *testing.T) {
	h := newHistoryOf(t, SchemaVersion)
	secretSetters["file"](h, secretOfLetter("a", "1"))
	file := snapshotBytes(t, h.store)
	h.setConfig(fleetWith(NoAuth, nil))
	if _, err := RewriteSnapshot(io.Discard, bytes.NewReader(file), h.view(), RestoreOptions{}); !errors.Is(err, ErrDestructive) {
		t.Errorf("got %v", err)
	}
	equal(t, "it cannot know", h.restore(file).HasUnknownSecrets, true)
}

func TestARebuiltClusterKeepsOnlySecretsThatNodesHaveProved(t *testing.T) {
	lost, add := newHistoryOf(t, SchemaVersion), secretSetters["API"]
	add(lost, secretOfLetter("proved", "1"))
	add(lost, secretOfLetter("unused", "1"))

	h := lost.anotherCluster()
	add(h, secretOfLetter("proved", "2"))
	add(h, secretOfLetter("unused", "2"))
	register := registerCommand(h.sessionName(), "proved", "n", "")
	register.GetRegisterNode().Credential, register.GetRegisterNode().TokenHash = SharedSecret+":fingerprint", []byte{1}
	h.must(register)

	warnings := strings.Join(h.restore(snapshotBytes(t, lost.store)).RestoreWarnings(), "\n")
	equal(t, "the proved secret", h.letterOfSecret("proved"), "2")
	equal(t, "the unused secret", h.letterOfSecret("unused"), "1")
	if !strings.Contains(warnings, "cannot know") || !strings.Contains(warnings, "present secret of group unused") {
		t.Errorf("the warnings are %q", warnings)
	}
}

func TestANodeWithoutASessionKeepsItsCredential(t *testing.T) {
	for schema, want := range map[uint32]string{lastCredentialSchema - 1: "", lastCredentialSchema: "abc"} {
		h := newHistoryOf(t, schema)
		session := h.sessionName()
		register := registerCommand(session, "a", "n", "")
		register.GetRegisterNode().Credential = SharedSecret + ":abc"
		h.must(register)
		file := snapshotBytes(t, h.store)
		h.must(lostCommand(session))
		equal(t, "after the loss", SecretFingerprint(mustNode(t, h.view(), "a/n").Credential()), want)
		h.restore(file)
		equal(t, "after a restore", SecretFingerprint(mustNode(t, h.view(), "a/n").Credential()), want)
	}
}

func TestARestoreKeepsANodesPresentCredential(t *testing.T) {
	h := newHistoryOf(t, SchemaVersion)
	session := h.registerWithSecret("a", "n", "older")
	file := snapshotBytes(t, h.store)
	h.lose(session)
	h.registerWithSecret("a", "n", "newer")
	h.restore(file)
	equal(t, "the fingerprint", SecretFingerprint(mustNode(t, h.view(), "a/n").Credential()), "newer")
}

func TestAnEvictionThatHasEndedDropsNoSecretOfAnotherCluster(t *testing.T) {
	lost := newHistoryOf(t, SchemaVersion)
	secretSetters["API"](lost, secretOfLetter("a", "1"))
	h := lost.anotherCluster()
	h.must(&slimcppb.Command{Payload: &slimcppb.Command_Evict{Evict: &slimcppb.Evict{Group: "a"}}})
	h.must(&slimcppb.Command{Payload: &slimcppb.Command_Allow{Allow: &slimcppb.Allow{Group: "a"}}})
	h.restore(snapshotBytes(t, lost.store))
	equal(t, "the secret", h.letterOfSecret("a"), "1")
}
