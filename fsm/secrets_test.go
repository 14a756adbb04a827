package fsm

import (
	"bytes"
	"errors"
	"testing"

	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func encryptCommand(group string, index uint64, ofFile bool) *slimcppb.Command {
	return &slimcppb.Command{Term: testTerm, Payload: &slimcppb.Command_EncryptSecrets{EncryptSecrets: &slimcppb.EncryptSecrets{
		Secrets: []*slimcppb.EncryptedSecret{{
			Secret: &slimcppb.GroupSecret{Group: group, KeyId: "k", Secret: []byte("encrypted")}, Index: index, OfFile: ofFile,
		}},
	}}}
}

func written(t *testing.T, snapshot *Snapshot) []byte {
	t.Helper()
	var file bytes.Buffer
	if err := snapshot.Write(&file); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

// restoredFrom returns the state that a restore of a file would give.
func (h *history) restoredFrom(file []byte, secrets SecretImporter) (*View, error) {
	var rewritten bytes.Buffer
	if _, err := RewriteSnapshot(&rewritten, bytes.NewReader(file), h.view(), RestoreOptions{Secrets: secrets, Force: true}); err != nil {
		return nil, err
	}
	store := New()
	err := store.Restore(&rewritten)
	return store.View(), err
}

// A secret that an operator has just replaced must not come back encrypted.
func TestSecretsAreEncryptedUnlessTheyChanged(t *testing.T) {
	h := newHistoryOf(t, SchemaVersion)
	h.goldenMembership()
	for group, ofFile := range map[string]bool{"a": false, "from-file": true} {
		view := h.view()
		before, _ := view.Secret(group)
		h.apply(encryptCommand(group, before.Index-1, ofFile), encryptCommand(group, before.Index, !ofFile))
		if now, _ := h.view().Secret(group); now.KeyID != "" {
			t.Errorf("%s: another secret took its place", group)
		}
		h.must(encryptCommand(group, before.Index, ofFile))
		if now, _ := h.view().Secret(group); now.KeyID != "k" || now.Index != before.Index {
			t.Errorf("%s: %+v", group, now)
		}
		if old, _ := view.Secret(group); old.KeyID != "" {
			t.Errorf("%s: an older view changed", group)
		}
	}
}

func TestSecretsOfARedactedSnapshot(t *testing.T) {
	h := newHistoryOf(t, SchemaVersion)
	h.goldenMembership()
	file := written(t, h.view().Snapshot().Redacted())
	restored, err := h.restoredFrom(file, nil)
	if err != nil {
		t.Fatal(err)
	}
	for secret := range h.view().Secrets() {
		if kept, _ := restored.Secret(secret.Group); bytes.Contains(file, secret.Value) || !bytes.Equal(kept.Value, secret.Value) {
			t.Errorf("the secret of %s is in the file, or lost by the restore", secret.Group)
		}
	}
	read, err := ReadSnapshot(bytes.NewReader(file))
	if err != nil || bytes.Contains(file, []byte("fingerprint of")) || read.tables.tokens.len()+read.tables.requestOrder.len() > 0 {
		t.Errorf("the file has hashes of secrets: %v", err)
	}
	if _, err := newHistoryOf(t, SchemaVersion).restoredFrom(file, nil); !errors.Is(err, ErrSecretUnusable) {
		t.Errorf("into a cluster without the secrets: %v", err)
	}
	refuse := func(*View, *slimcppb.GroupSecret) (*slimcppb.GroupSecret, error) { return nil, errors.New("no key") }
	if _, err := newHistoryOf(t, SchemaVersion).restoredFrom(snapshotBytes(t, h.store), refuse); !errors.Is(err, ErrSecretUnusable) {
		t.Errorf("without the key: %v", err)
	}
}
