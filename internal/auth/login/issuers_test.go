package login

import (
	"crypto/ed25519"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/test/rig/authority"
)

// loginOf returns the login of an auth section, and what it logs.
func loginOf(t *testing.T, section string, args ...any) (*Login, *strings.Builder) {
	t.Helper()
	settings, err := config.Parse("x.yaml", fmt.Appendf(nil, `northbound: {endpoint: "127.0.0.1:1", tls: {insecure: true}, auth: `+section+"}", args...))
	if err != nil {
		t.Fatal(err)
	}
	log := &strings.Builder{}
	l, err := New("northbound.auth", settings.Northbound[0].Auth, nil, hclog.New(&hclog.LoggerOptions{Output: log}))
	if err != nil {
		t.Fatal(err)
	}
	return l, log
}

const keyOfFile = "claims: {aud: [slim-cp]}, key: {type: decoding, algorithm: %s, format: %s, key: {data: %q}}"

func wantLogin(t *testing.T, what string, l *Login, header string, want error) {
	t.Helper()
	if _, err := l.Anybody(with(t.Context(), "192.0.2.1", header)); !errors.Is(err, want) {
		t.Errorf("%s: %v, want %v", what, err, want)
	}
}

// setOf returns a set of keys, each a jose.JSONWebKey or a map.
func setOf(t *testing.T, keys ...any) string {
	t.Helper()
	text, err := json.Marshal(map[string]any{"keys": append([]any{}, keys...)})
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestSubjectBinding(t *testing.T) {
	// The did:key specification has this identifier for the key of 32 zero bytes.
	const did = "did:key:z6MkiTBz1ymuepAQ4HEHYSF1H8quG5GLVVQR3djdX3mDooWp"
	alice, bob := ed25519.NewKeyFromSeed([]byte(hex.EncodeToString(make([]byte, 16)))), ed25519.NewKeyFromSeed(make([]byte, 32))
	set := setOf(t, jose.JSONWebKey{Key: alice.Public(), KeyID: "alice"}, jose.JSONWebKey{Key: bob.Public(), KeyID: "bob"})
	byBob := func(id string, subject any) string {
		return token(t, bob, jose.EdDSA, id, map[string]any{"sub": subject})
	}
	for mode, want := range map[string]error{"enforce": ErrHeldBack, "warn": nil, "off": nil} {
		l, log := loginOf(t, "{type: jwt, subject_binding: %s, "+keyOfFile+"}", mode, "EdDSA", "jwks", set)
		wantLogin(t, mode+": its kid", l, byBob("bob", "bob"), nil)
		wantLogin(t, mode+": its did:key", l, byBob(did, did), nil)
		wantLogin(t, mode+": another's kid", l, byBob("alice", "alice"), ErrRefused)
		for _, header := range []string{byBob("bob", "alice"), byBob("", "alice"), byBob("bob", nil)} {
			wantLogin(t, mode+": not its subject", l, header, want)
		}
		if strings.Contains(log.String(), "subject=alice") != (mode == "warn") {
			t.Errorf("%s: %s", mode, log)
		}
	}
}

func TestASingleKeySignsForEverySubject(t *testing.T) {
	key := newKey(t)
	l, _ := loginOf(t, "{type: jwt, subject_binding: enforce, "+keyOfFile+"}", "ES256", "pem", publicPEM(t, key))
	wantLogin(t, "a key without an id", l, token(t, key, jose.ES256, "", map[string]any{"sub": "alice"}), nil)
}

func TestTokensThatNodesWaitWith(t *testing.T) {
	key := newKey(t)
	l, _ := loginOf(t, "{type: jwt, key: {type: decoding, algorithm: ES256, key: {data: %q}}}", publicPEM(t, key))
	wantLogin(t, "no audience, no subject", l, token(t, key, jose.ES256, "", map[string]any{"aud": nil, "sub": nil}), nil)
	for _, claims := range []map[string]any{{"aud": "wiki"}, {"aud": nil, "iat": time.Now().Add(time.Hour).Unix()}} {
		wantLogin(t, fmt.Sprint(claims), l, token(t, key, jose.ES256, "", claims), ErrRefused)
		wantLogin(t, fmt.Sprint(claims), l, token(t, key, jose.ES256, "", claims), ErrHeldBack)
	}
}

func TestOneKeyDoesNotSpoilTheOthers(t *testing.T) {
	good, encrypts := newKey(t), newKey(t)
	var sloppy map[string]any
	if text, err := (jose.JSONWebKey{Key: good, KeyID: "good"}).MarshalJSON(); err != nil || json.Unmarshal(text, &sloppy) != nil {
		t.Fatal(err)
	}
	sloppy["x5t"], sloppy["x"] = "no thumbprint", fmt.Sprint(sloppy["x"], "=")
	keys := []any{map[string]any{"kty": "OKP", "crv": "Ed448", "x": "AA"}, 7, jose.JSONWebKey{Key: encrypts.Public(), KeyID: "enc", Use: "enc"}}
	for i := range maxTriedKeys {
		keys = append(keys, jose.JSONWebKey{Key: encrypts.Public(), KeyID: fmt.Sprint(i)})
	}
	l, log := loginOf(t, "{type: jwt, "+keyOfFile+"}", "ES256", "jwks", setOf(t, append(keys, sloppy)...))
	wantLogin(t, "the good key", l, token(t, good, jose.ES256, "good", nil), nil)
	wantLogin(t, "a key for encryption", l, token(t, encrypts, jose.ES256, "enc", nil), ErrHeldBack)
	if !strings.Contains(log.String(), "key 1: ") {
		t.Errorf("the log does not name the skipped key: %s", log)
	}
	l, _ = loginOf(t, "{type: jwt, "+keyOfFile+"}", "ES256", "pem",
		slices.Concat(pem.EncodeToMemory(&pem.Block{Type: "EC PARAMETERS"}), publicPEM(t, encrypts), publicPEM(t, good)))
	wantLogin(t, "the last key of a PEM file", l, token(t, good, jose.ES256, "", nil), nil)
}

func TestAuthorityBehindACertificateSignsNoTokens(t *testing.T) {
	ca := authority.New(t)
	ca.Issue(t, "issuer")
	leaf, err := os.ReadFile(ca.Path("issuer.pem"))
	root, rootErr := os.ReadFile(ca.CA())
	set, parseErr := parsePEM(append(leaf, root...))
	if err := errors.Join(err, rootErr, parseErr); err != nil || len(set.keys) != 1 {
		t.Errorf("%d keys, %v", len(set.keys), err)
	}
}

func TestFormsOfASecret(t *testing.T) {
	secret := strings.Repeat("s", 32)
	for _, stored := range []string{secret, secret + "\n", secret + "\r\n"} {
		l, _ := loginOf(t, "{type: jwt, "+keyOfFile+"}", "HS256", "pem", stored)
		for signed, want := range map[string]error{secret: nil, secret + "\n": nil, secret + "\r\n": nil, secret + " ": ErrRefused} {
			wantLogin(t, fmt.Sprintf("%q for %q", signed, stored), l, token(t, []byte(signed), jose.HS256, "", nil), want)
		}
	}
	l, _ := loginOf(t, "{type: jwt, "+keyOfFile+"}", "HS512", "pem", secret)
	wantLogin(t, "HS512 with 32 bytes", l, token(t, padSecret([]byte(secret)), jose.HS512, "", nil), nil)
}

func TestWithdrawnKeys(t *testing.T) {
	p, key := newProvider(t), newKey(t)
	verifier := newOIDC("northbound.auth", config.OIDC{IssuerURL: p.URL, Audience: "slim-cp"}, hclog.NewNullLogger())
	verifier.keys.(*issuer).fetchInterval = 0
	l, header := &Login{scheme: "Bearer", verify: verifier.verify}, token(t, key, jose.ES256, "1", map[string]any{"iss": p.URL})
	for withdrawn, want := range map[*[]jose.JSONWebKey]error{{{Key: newKey(t).Public(), KeyID: "2"}}: ErrRefused, {}: ErrLater} {
		p.set(false, jose.JSONWebKey{Key: key.Public(), KeyID: "1"})
		wantLogin(t, "published", l, header, nil)
		p.set(true)
		wantLogin(t, "while the issuer does not answer", l, header, nil)
		p.set(false, *withdrawn...)
		wantLogin(t, "withdrawn", l, header, want)
	}
}

func TestIssuerWithoutDiscoveryAndWithAPrivateAuthority(t *testing.T) {
	key, pages := newKey(t), http.NewServeMux()
	set := setOf(t, jose.JSONWebKey{Key: key.Public()})
	pages.HandleFunc("/realm/.well-known/jwks.json", func(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprint(w, set) })
	server := httptest.NewTLSServer(pages)
	defer server.Close()
	file, url := filepath.Join(t.TempDir(), "ca.pem"), server.URL+"/realm"
	if err := os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, section := range []string{
		"{type: oidc, issuer_url: %q, audience: slim-cp, ca_file: %q}",
		"{type: jwt, claims: {iss: %q, aud: [slim-cp]}, key: {type: autoresolve}, ca_file: %q}",
	} {
		for ca, want := range map[string]error{file: nil, authority.New(t).CA(): ErrLater} {
			l, _ := loginOf(t, section, url, ca)
			wantLogin(t, section, l, token(t, key, jose.ES256, "", map[string]any{"iss": url}), want)
		}
	}
}

func TestClaimsAsProvidersShapeThem(t *testing.T) {
	var all map[string]any
	if err := json.Unmarshal([]byte(`{"realm_access": {"roles": ["ops", {}]}, "kubernetes.io": {"namespace": "slim"},
		"a.b": "exact", "a": {"b": "nested"}, "scope": "openid slim.read", "scp": ["a b"], "team": "a b", "admin": true, "level": 7}`), &all); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string][]string{
		"realm_access.roles": {"ops"}, "kubernetes.io.namespace": {"slim"}, "a.b": {"exact"}, "a": nil, "roles": nil,
		"scope": {"openid slim.read", "openid", "slim.read"}, "scp": {"a b"}, "team": {"a b"}, "admin": {"true"}, "level": {"7"},
	} {
		if got := flattenClaims(all)[path]; !slices.Equal(got, want) {
			t.Errorf("%s: %q, want %q", path, got, want)
		}
	}
}
