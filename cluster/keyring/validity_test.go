package keyring_test

import (
	"errors"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/cluster/keyring"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/auth"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func TestValidityOfASecret(t *testing.T) {
	const old = "the old secret of a group, long enough"
	end := time.Unix(100, 0)
	stored := func(keyID, oldKeyID string, until int64) *slimcppb.GroupSecret {
		return &slimcppb.GroupSecret{
			Secret: []byte(secret), KeyId: keyID, Old: &slimcppb.GroupSecret{Secret: []byte(old), KeyId: oldKeyID, UntilUnixNanos: until},
		}
	}
	for name, c := range map[string]struct {
		stored *slimcppb.GroupSecret
		proved string
		want   keyring.Validity
	}{
		"current":                      {stored("", "", 1), secret, keyring.Current},
		"old, without an end":          {stored("", "", 0), old, keyring.Old},
		"old, just before its end":     {stored("", "", end.UnixNano()+1), old, keyring.Old},
		"old, at its end":              {stored("", "", end.UnixNano()), old, keyring.Revoked},
		"neither":                      {stored("", "", 0), "third", keyring.Revoked},
		"the key is missing":           {stored("other", "", 0), "third", keyring.Unknown},
		"the old one's key is missing": {stored("", "other", 0), old, keyring.Unknown},
	} {
		if got := ring().ValidityUnder(c.stored, auth.Fingerprint([]byte(c.proved)), end); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestValidityInAState(t *testing.T) {
	s, proved := newState(t, fsm.SchemaVersion), auth.Fingerprint([]byte(secret))
	for _, c := range []struct {
		group, fingerprint string
		want               keyring.Validity
	}{{"a", proved, keyring.Current}, {"without a secret", proved, keyring.Revoked}, {"without a secret", "", keyring.Unknown}} {
		if got := ring().Validity(s.View(), c.group, c.fingerprint, time.Time{}); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
	if got := ring().Validity(fsm.New().View(), "a", proved, time.Time{}); got != keyring.Unknown {
		t.Errorf("in a fleet that asks for no secret: got %v", got)
	}
}

func TestAFirstPlaintextSecretIsRefusedWhileUploadsAreOn(t *testing.T) {
	empty, withPlaintext := fsm.New().View(), newState(t, fsm.SchemaVersion).View()
	for name, c := range map[string]struct {
		keys               keyring.Keyring
		view               *fsm.View
		uploads, isRefused bool
	}{
		"first":       {ring(), empty, true, true},
		"no uploads":  {ring(), empty, false, false},
		"with a key":  {ring("k"), empty, true, false},
		"a later one": {ring(), withPlaintext, true, false},
	} {
		err := c.keys.WithUploads(func() bool { return c.uploads }).CheckNewSecret(c.view)
		if errors.Is(err, keyring.ErrNoKey) != c.isRefused {
			t.Errorf("%s: %v", name, err)
		}
	}
}
