package login

import (
	"crypto/ed25519"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"

	"github.com/slim-cp/slim-cp/test/rig/authority"
)

// A node writes its subject into kid.
func TestAKidThatNamesNoKeyOfTheIssuer(t *testing.T) {
	p, key := newProvider(t), newKey(t)
	p.set(false, jose.JSONWebKey{Key: newKey(t).Public(), KeyID: "old"}, jose.JSONWebKey{Key: key.Public(), KeyID: "key-2026"})
	issuer := strings.Replace(p.URL, "127.0.0.1", "localhost", 1)
	p.URL = issuer
	l, _ := loginOf(t, "{type: jwt, claims: {iss: %q, aud: [slim-cp]}, key: {type: autoresolve}}", issuer)
	for range 5 {
		wantLogin(t, "its subject", l, token(t, key, jose.ES256, "alice", map[string]any{"iss": issuer}), nil)
	}
	wantLogin(t, "the kid of another key", l, token(t, key, jose.ES256, "old", map[string]any{"iss": issuer}), ErrRefused) // No newer key can help.
	if p.requests != 2 {
		t.Errorf("%d requests to the issuer", p.requests)
	}
}

func TestEachKeyOfASetHasItsOwnAlgorithm(t *testing.T) {
	curve, edwards, unnamed := newKey(t), ed25519.NewKeyFromSeed(make([]byte, 32)), ed25519.NewKeyFromSeed([]byte(strings.Repeat("x", 32)))
	set := setOf(t, jose.JSONWebKey{Key: curve.Public(), KeyID: "alice"},
		jose.JSONWebKey{Key: edwards.Public(), KeyID: "bob", Algorithm: "EdDSA"}, jose.JSONWebKey{Key: unnamed.Public(), KeyID: "carol"})
	l, _ := loginOf(t, "{type: jwt, subject_binding: enforce, "+keyOfFile+"}", "ES256", "jwks", set)
	wantLogin(t, "the configured algorithm", l, token(t, curve, jose.ES256, "alice", nil), nil)
	wantLogin(t, "the key's algorithm", l, token(t, edwards, jose.EdDSA, "bob", map[string]any{"sub": "bob"}), nil)
	wantLogin(t, "another's subject", l, token(t, edwards, jose.EdDSA, "alice", nil), ErrHeldBack)
	wantLogin(t, "an algorithm that nobody names", l, token(t, unnamed, jose.EdDSA, "carol", map[string]any{"sub": "carol"}), ErrRefused)
	wantLogin(t, "a public key as secret", l, token(t, []byte(edwards.Public().(ed25519.PublicKey)), jose.HS256, "bob", map[string]any{"sub": "bob"}), ErrRefused)
}

func TestANodeWithAnotherSubjectWaits(t *testing.T) {
	key := newKey(t)
	l, _ := loginOf(t, "{type: jwt, claims: {aud: [slim-cp], sub: slim}, key: {type: decoding, algorithm: ES256, key: {data: %q}}}", publicPEM(t, key))
	wantLogin(t, "alice", l, token(t, key, jose.ES256, "", nil), ErrHeldBack)
}

func TestAnUnreadableAuthorityOfTheIssuerIsLeftOut(t *testing.T) {
	good, err := os.ReadFile(authority.New(t).CA())
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(file, append(good, strings.ReplaceAll(string(good), "CERT", "TRUSTED CERT")...), 0o600); err != nil {
		t.Fatal(err)
	}
	p, key := newProvider(t), newKey(t)
	p.set(false, jose.JSONWebKey{Key: key.Public()})
	l, log := loginOf(t, "{type: oidc, issuer_url: %q, audience: slim-cp, ca_file: %q}", p.URL, file)
	wantLogin(t, "a good token", l, token(t, key, jose.ES256, "", map[string]any{"iss": p.URL}), nil)
	if !strings.Contains(log.String(), "TRUSTED CERTIFICATE") {
		t.Errorf("log: %s", log)
	}
}
