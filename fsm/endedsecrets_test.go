package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

// goldenEndedSecrets ends a secret with a digest and revives it, has a file replace a command's secret, and
// closes a spare invitation.
func (h *history) goldenEndedSecrets() {
	digested := setSecretCommand("revived", "r", 0)
	digested.GetAddGroup().Secret.Digest = bytes.Repeat([]byte{7}, SecretDigestBytes)
	h.must(digested)
	h.must(setSecretCommand("revived", "s", 0))
	revive := proto.CloneOf(digested)
	revive.GetAddGroup().MayRevive = true
	h.must(revive)

	h.must(inviteCommand("taken-over", "spare", true))
	h.must(inviteCommand("taken-over", "taken", true))
	h.must(redeemCommand("taken-over", "taken", "t"))
	config := proto.CloneOf(h.view().Fleet())
	config.Secrets = append(config.Secrets, letterSecret("taken-over", "v"))
	set := configCommand(config, "cp-1")
	set.Schema = endedSecretSchema
	set.GetSetFleetConfig().Rendered, _ = NewRenderedSegments(
		config.GetTopology().GetSegmentsTemplate(), h.view().TemplateGroups(), h.view().Rendered().GetSegments())
	h.must(set)
}

func TestARedeemedInvitationClosesTheOthersOfItsGroup(t *testing.T) {
	for schema, want := range map[uint32]error{endedSecretSchema - 1: nil, endedSecretSchema: ErrInvitation} {
		h := newHistoryOf(t, schema)
		h.fileWith(SharedSecret, "a")
		h.must(inviteCommand("a", "astray", true))
		h.must(inviteCommand("a", "used", true))
		h.must(inviteCommand("b", "other", false))
		h.must(redeemCommand("a", "used", "x"))
		h.reopen()
		if err := h.apply(redeemCommand("a", "astray", "y"))[0].Err; !errors.Is(err, want) {
			t.Errorf("schema %d: got %v", schema, err)
		}
		h.must(redeemCommand("b", "other", "z"))
	}
}

func TestAnInvitationDoesNotKeepTheSecretThatItReplaces(t *testing.T) {
	h := invited(t)
	h.must(redeemCommand("a", "code", "x"))
	h.must(evictCommand("a", ""))
	h.must(inviteCommand("a", "replacing", true))
	h.refuse(redeemCommand("a", "replacing", "x"), ErrInvitation)
	equal(t, "evicted", h.view().Evicted("a", ""), true)
	h.must(redeemCommand("a", "replacing", "y"))
}

// A replica checks a file before it proposes it, and the secret may end in between.
func TestApplyRefusesAFileWithAnEndedSecret(t *testing.T) {
	h := newHistory(t)
	config := &slimcppb.FleetConfig{RegistrationAuth: SharedSecret, Secrets: []*slimcppb.GroupSecret{letterSecret("a", "x")}}
	h.must(configCommand(config, ""))
	h.must(&slimcppb.Command{Payload: &slimcppb.Command_RemoveGroup{RemoveGroup: &slimcppb.RemoveGroup{Group: "a"}}})
	h.reopen()
	h.refuse(configCommand(config, ""), ErrSecretEnded)
	equal(t, "past secrets of a redacted snapshot", len(h.view().Snapshot().Redacted().tables.pastSecrets.list()), 0)
}

func TestAnImportRevivesNoSecret(t *testing.T) {
	h, database := newHistory(t), testImport()
	secret := database.GetSecrets()[0]
	secretSetters["API"](h, secret)
	h.must(&slimcppb.Command{Payload: &slimcppb.Command_RemoveGroup{RemoveGroup: &slimcppb.RemoveGroup{Group: secret.GetGroup()}}})
	h.must(importCommand(database))
	equal(t, "the secret", h.letterOfSecret(secret.GetGroup()), "")
}

func TestAFileDoesNotReviveASecretThatWasRemovedBeforeTheUpgrade(t *testing.T) {
	h, stale := newHistoryOf(t, endedSecretSchema-1), fleetWith(SharedSecret, []string{"a"})
	h.setConfig(stale)
	h.must(&slimcppb.Command{Payload: &slimcppb.Command_RemoveGroup{RemoveGroup: &slimcppb.RemoveGroup{Group: "a"}}})
	h.must(recordCommand("cp-1", endedSecretSchema))
	h.must(finalizeCommand(endedSecretSchema))
	h.refuse(configCommand(stale, ""), ErrSecretEnded)
	fresh := &slimcppb.GroupSecret{Group: "a", Secret: bytes.Repeat([]byte("n"), MinSecretBytes)}
	h.must(&slimcppb.Command{Payload: &slimcppb.Command_AddGroup{AddGroup: &slimcppb.AddGroup{Secret: fresh}}})
	h.reopen()
	h.refuse(configCommand(stale, ""), ErrSecretEnded)
	h.setConfig(&slimcppb.FleetConfig{RegistrationAuth: SharedSecret, Secrets: []*slimcppb.GroupSecret{fresh}})
}

func TestABusyGroupPushesOutNoPastSecretOfAnother(t *testing.T) {
	all := []*slimcppb.PastSecret{{Group: "stolen", Digest: []byte("the oldest")}}
	for i := range maxPastSecrets - 1 {
		all = append(all, &slimcppb.PastSecret{Group: "busy", Digest: fmt.Append(nil, i)})
	}
	past := newPastSecrets(append(all, all[len(all)-1]))
	past.bound()
	equal(t, "the count at the bound", len(past.list()), maxPastSecrets)
	past.set("busy", past.withNewest(slices.Clone(past.of("busy")), "the newest", false))
	past.bound()
	kept := past.list()
	equal(t, "the counts beyond it", [2]int{len(kept), past.count}, [2]int{keptPastSecrets, keptPastSecrets})
	equal(t, "the first", kept[0].GetGroup(), "stolen")
	equal(t, "the oldest of the busy group", string(kept[1].GetDigest()), "1001")
}

func TestASnapshotWithImpossiblePastSecretsIsRefused(t *testing.T) {
	digest := make([]byte, SecretDigestBytes)
	for what, c := range map[string]struct {
		schema uint32
		past   *slimcppb.PastSecret
	}{
		"an older schema": {endedSecretSchema - 1, &slimcppb.PastSecret{Group: "a", Digest: digest}},
		"a short digest":  {endedSecretSchema, &slimcppb.PastSecret{Group: "a", Digest: digest[1:]}},
		"a bad group":     {endedSecretSchema, &slimcppb.PastSecret{Group: "a/b", Digest: digest}},
	} {
		file := crafted(t, newHistoryOf(t, c.schema).view(), func(s *tables) { s.pastSecrets = newPastSecrets([]*slimcppb.PastSecret{c.past}) })
		if _, err := InspectSnapshot(bytes.NewReader(file)); !errors.Is(err, ErrSnapshot) {
			t.Errorf("%s: got %v", what, err)
		}
	}
}

// BenchmarkNewSecret replaces the secrets of 200 groups, while the state remembers as many past ones as it can.
func BenchmarkNewSecret(b *testing.B) {
	h, count := newHistoryOf(b, SchemaVersion), 0
	h.setConfig(fleetWith(SharedSecret, nil))
	replace := func() {
		count++
		secret := &slimcppb.GroupSecret{Group: fmt.Sprint("g", count%200), Secret: fmt.Appendf(nil, "%032d", count)}
		command := &slimcppb.Command{Generation: 1, Payload: &slimcppb.Command_AddGroup{AddGroup: &slimcppb.AddGroup{Secret: secret}}}
		must.Succeed(b, h.store.Apply(h.view().Index()+1, h.view().meta.Term, &slimcppb.Entry{Commands: []*slimcppb.Command{command}})[0].Err)
	}
	for range maxPastSecrets {
		replace()
	}
	for b.Loop() {
		replace()
	}
}
