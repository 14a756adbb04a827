package login

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/hashicorp/go-hclog"
	"golang.org/x/crypto/bcrypt"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/internal/auth/caller"
	"github.com/slim-cp/slim-cp/internal/config"
)

// with is the context of a call from a host with authorization headers.
func with(ctx context.Context, host string, headers ...string) context.Context {
	ctx = peer.NewContext(ctx, &peer.Peer{Addr: &net.TCPAddr{IP: net.ParseIP(host), Port: 7}})
	return metadata.NewIncomingContext(ctx, metadata.MD{"authorization": headers})
}

func basic(user, password string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
}

func hashed(t *testing.T, password string) config.Secret {
	t.Helper()
	hash, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	return config.Secret(hash)
}

func newLogin(t *testing.T, settings config.Auth) *Login {
	t.Helper()
	l, err := New("northbound.auth", settings, nil, hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func TestNoLoginWithoutAuth(t *testing.T) {
	if l := newLogin(t, config.Auth{Type: config.AuthNone}); l != nil {
		t.Errorf("%+v", l)
	}
}

func TestUsers(t *testing.T) {
	l := newLogin(t, config.Auth{Type: config.AuthBasic, Users: map[string][]config.Secret{
		"alice": {"old:er", hashed(t, "newer")}, "bob": {"b"},
	}})
	for _, c := range []struct {
		headers []string
		user    string // empty: refused
	}{
		{[]string{basic("alice", "old:er")}, "alice"},
		{[]string{basic("alice", "newer")}, "alice"},
		{[]string{"bAsIc  " + strings.TrimPrefix(basic("bob", "b"), "Basic ")}, "bob"},
		{[]string{basic("alice", "newer\n")}, "alice"},
		{[]string{basic("bob", "b\r\n")}, "bob"},
		{[]string{basic("bob", "\n")}, ""},
		{[]string{basic("alice", "b")}, ""},
		{[]string{basic("alice", "")}, ""},
		{[]string{basic("", "")}, ""},
		{[]string{basic("nobody", "newer")}, ""},
		{[]string{basic("Alice", "newer")}, ""},
		{nil, ""},
		{[]string{basic("bob", "b"), basic("bob", "b")}, ""},
		{[]string{"Basic bob:b"}, ""},
		{[]string{"Basic " + base64.StdEncoding.EncodeToString([]byte("bob"))}, ""},
		{[]string{"Bearer " + strings.TrimPrefix(basic("bob", "b"), "Basic ")}, ""},
	} {
		got, err := l.Caller(with(t.Context(), "192.0.2.1", c.headers...))
		want := caller.Caller{}
		if c.user != "" {
			want = caller.Caller{Name: c.user, Names: []string{c.user}, AuthMethod: caller.Basic}
		}
		if !reflect.DeepEqual(got, want) || (err == nil) != (c.user != "") {
			t.Errorf("%q: %+v, %v", c.headers, got, err)
		}
		if err != nil && status.Code(Status(err)) != codes.Unauthenticated {
			t.Errorf("%q: %v", c.headers, err)
		}
	}
}

// A password that was right does not wait for others, nor for the time of a hash.
func TestPasswordsAreVerifiedOnce(t *testing.T) {
	u := newPasswordVerifier(map[string][]config.Secret{"alice": {hashed(t, "a")}})
	credentials := strings.TrimPrefix(basic("alice", "a"), "Basic ")
	ctx := with(t.Context(), "192.0.2.1")
	if _, err := u.verify(ctx, credentials); err != nil {
		t.Fatal(err)
	}
	u.compareMu.Lock()
	if _, err := u.verify(ctx, credentials); err != nil {
		t.Error(err)
	}
	hurried, cancel := context.WithCancel(ctx)
	cancel()
	if _, err := u.verify(hurried, strings.TrimPrefix(basic("nobody", "a"), "Basic ")); !errors.Is(err, ErrLater) {
		t.Errorf("an unknown user costs no time: %v", err)
	}
	u.mu.Lock()
	clear(u.verifiedHashes)
	u.mu.Unlock()
	var callers sync.WaitGroup // more than a host may guess
	for range 5 * maxGuesses {
		callers.Go(func() {
			if _, err := u.verify(ctx, credentials); err != nil {
				t.Error(err)
			}
		})
	}
	u.compareMu.Unlock()
	callers.Wait()
}

// Those who guess at the same time have no more guesses together.
func TestGuessesAtTheSameTime(t *testing.T) {
	u := newPasswordVerifier(map[string][]config.Secret{"alice": {hashed(t, "a")}})
	var refused atomic.Int32
	var guessers sync.WaitGroup
	for i := range 10 * maxGuesses {
		guessers.Go(func() {
			_, err := u.verify(with(t.Context(), fmt.Sprintf("2001:db8::%x", i)), strings.TrimPrefix(basic("alice", fmt.Sprint(i)), "Basic "))
			if errors.Is(err, ErrRefused) {
				refused.Add(1)
			}
		})
	}
	guessers.Wait()
	if refused.Load() != maxGuesses {
		t.Errorf("%d wrong passwords of one network are answered", refused.Load())
	}
}

func TestWhoGuessesPasswordsHasToWait(t *testing.T) {
	l := newLogin(t, config.Auth{Type: config.AuthBasic, Users: map[string][]config.Secret{"alice": {"a"}, "bob": {"b"}}})
	guesser := func(header string) error {
		_, err := l.Caller(with(t.Context(), "192.0.2.1", header))
		return err
	}
	if err := guesser(basic("bob", "b")); err != nil {
		t.Fatal(err)
	}
	refused := 0
	for errors.Is(guesser(basic("alice", "x")), ErrRefused) && refused < 100 {
		refused++
	}
	if refused != maxGuesses {
		t.Errorf("%d wrong passwords are answered", refused)
	}
	if err := guesser(basic("alice", "a")); !errors.Is(err, ErrLater) || status.Code(Status(err)) != codes.Unavailable {
		t.Errorf("the next one: %v", err)
	}
	if err := guesser(basic("bob", "b")); err != nil {
		t.Errorf("who proved himself before from there: %v", err)
	}
	if _, err := l.Caller(with(t.Context(), "192.0.2.2", basic("alice", "a"))); err != nil {
		t.Errorf("another host: %v", err)
	}
}

func newKey(t *testing.T) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// token signs claims; those of a good token are filled in.
func token(t *testing.T, key any, algorithm jose.SignatureAlgorithm, id string, changed map[string]any) string {
	t.Helper()
	claims := map[string]any{
		"sub": "alice", "iss": "https://issuer.example", "aud": []string{"other", "slim-cp"}, "exp": time.Now().Add(time.Minute).Unix(),
		"groups": []string{"platform"}, "level": 7,
	}
	maps.Copy(claims, changed)
	maps.DeleteFunc(claims, func(_ string, value any) bool { return value == nil })
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: algorithm, Key: key}, (&jose.SignerOptions{}).WithHeader("kid", id))
	if err != nil {
		t.Fatal(err)
	}
	text, err := jwt.Signed(signer).Claims(claims).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	return "Bearer " + text
}

func publicPEM(t *testing.T, key crypto.Signer) []byte {
	t.Helper()
	der, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der})
}

func TestTokens(t *testing.T) {
	key, stranger := newKey(t), newKey(t)
	l := newLogin(t, config.Auth{Type: config.AuthJWT, JWT: config.JWT{
		Issuer: "https://issuer.example", Audience: []string{"slim-cp", "slim"},
		Key: config.JWTKey{Algorithm: "ES256", Data: config.Secret(publicPEM(t, key))},
	}})
	for name, c := range map[string]struct {
		header string
		good   bool
	}{
		"good":                 {token(t, key, jose.ES256, "k", nil), true},
		"just expired":         {token(t, key, jose.ES256, "", map[string]any{"exp": time.Now().Add(-30 * time.Second).Unix()}), true},
		"expired":              {token(t, key, jose.ES256, "", map[string]any{"exp": time.Now().Add(-2 * time.Minute).Unix()}), false},
		"never expires":        {token(t, key, jose.ES256, "", map[string]any{"exp": nil}), false},
		"not valid yet":        {token(t, key, jose.ES256, "", map[string]any{"nbf": time.Now().Add(2 * time.Minute).Unix()}), false},
		"another's key":        {token(t, stranger, jose.ES256, "", nil), false},
		"another issuer":       {token(t, key, jose.ES256, "", map[string]any{"iss": "https://issuer.example/"}), false},
		"another audience":     {token(t, key, jose.ES256, "", map[string]any{"aud": "other"}), false},
		"no audience":          {token(t, key, jose.ES256, "", map[string]any{"aud": nil}), false},
		"no subject":           {token(t, key, jose.ES256, "", map[string]any{"sub": nil}), false},
		"public key as secret": {token(t, publicPEM(t, key), jose.HS256, "", nil), false},
		"unsigned":             {"Bearer eyJhbGciOiJub25lIn0.eyJzdWIiOiJhbGljZSJ9.", false},
		"too long":             {"Bearer " + strings.Repeat("a", maxTokenBytes+1), false},
		"Basic":                {basic("alice", "a"), false},
	} {
		got, err := l.Caller(with(t.Context(), "192.0.2.1", c.header))
		if (err == nil) != c.good || (err != nil && !errors.Is(err, ErrRefused)) {
			t.Errorf("%s: %v", name, err)
		}
		if c.good && (got.Name != "alice" || got.AuthMethod != caller.JWT || !reflect.DeepEqual(got.Claims["groups"], []string{"platform"})) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestKeysOfTokens(t *testing.T) {
	key, secret := newKey(t), []byte(strings.Repeat("s", 32))
	public := jose.JSONWebKey{Key: key.Public(), KeyID: "k"}
	one, err := json.Marshal(public)
	if err != nil {
		t.Fatal(err)
	}
	set, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: newKey(t).Public(), KeyID: "x"}, public}})
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(file, one, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		settings config.JWTKey
		header   string
	}{
		{config.JWTKey{Algorithm: "HS256", Data: config.Secret(secret) + "\n"}, token(t, secret, jose.HS256, "", nil)},
		{config.JWTKey{Algorithm: "ES256", Format: "jwk", File: file}, token(t, key, jose.ES256, "k", nil)},
		{config.JWTKey{Algorithm: "ES256", Format: "jwks", Data: config.Secret(set)}, token(t, key, jose.ES256, "k", nil)},
		{config.JWTKey{Algorithm: "ES256", Format: "jwks", Data: config.Secret(set)}, token(t, key, jose.ES256, "", nil)},
	} {
		l := newLogin(t, config.Auth{Type: config.AuthJWT, JWT: config.JWT{Key: c.settings, Audience: []string{"slim-cp"}}})
		if _, err := l.Caller(with(t.Context(), "192.0.2.1", c.header)); err != nil {
			t.Errorf("%s %s: %v", c.settings.Algorithm, c.settings.Format, err)
		}
	}
	for _, settings := range []config.JWTKey{
		{Algorithm: "ES256", Data: "no key"},
		{Algorithm: "HS256", Data: "half a secret\n"},
		{Algorithm: "ES256", Format: "jwk", Data: "{}"},
		{Algorithm: "ES256", Format: "jwks", Data: `{"keys": []}`},
		{Algorithm: "ES256", File: file + ".gone"},
	} {
		if _, err := New("northbound.auth", config.Auth{Type: config.AuthJWT, JWT: config.JWT{Key: settings}}, nil, hclog.NewNullLogger()); err == nil ||
			!strings.HasPrefix(err.Error(), "northbound.auth.key: ") {
			t.Errorf("%+v: %v", settings, err)
		}
	}
}

// provider is an OpenID provider.
type provider struct {
	*httptest.Server
	mu       sync.Mutex
	keys     []jose.JSONWebKey
	down     bool
	requests int
}

func newProvider(t *testing.T) *provider {
	p := &provider{}
	p.Server = httptest.NewServer(p)
	t.Cleanup(p.Close)
	return p
}

func (p *provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.requests++
	switch {
	case p.down:
		w.WriteHeader(http.StatusBadGateway)
	case r.URL.Path == "/.well-known/openid-configuration":
		_ = json.NewEncoder(w).Encode(map[string]string{"issuer": p.URL, "jwks_uri": p.URL + "/keys"})
	default:
		_ = json.NewEncoder(w).Encode(jose.JSONWebKeySet{Keys: p.keys})
	}
}

func (p *provider) set(down bool, keys ...jose.JSONWebKey) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.down, p.keys = down, keys
}

func TestKeysOfAnIssuer(t *testing.T) {
	p, key, newer := newProvider(t), newKey(t), newKey(t)
	first, second := jose.JSONWebKey{Key: key.Public(), KeyID: "1"}, jose.JSONWebKey{Key: newer.Public(), KeyID: "2"}
	verifier := newOIDC("northbound.auth", config.OIDC{IssuerURL: p.URL, Audience: "slim-cp", JWKSTTL: time.Hour}, hclog.NewNullLogger())
	verifier.keys.(*issuer).fetchInterval = 0
	l := &Login{scheme: "Bearer", verify: verifier.verify}
	call := func(key *ecdsa.PrivateKey, id string) error {
		_, err := l.Caller(with(t.Context(), "192.0.2.1", token(t, key, jose.ES256, id, map[string]any{"iss": p.URL})))
		return err
	}
	p.set(true, first)
	if err := call(key, "1"); !errors.Is(err, ErrLater) {
		t.Errorf("while the issuer does not answer: %v", err)
	}
	p.set(false, first)
	if err := call(key, "1"); err != nil {
		t.Errorf("when it answers: %v", err)
	}
	if err := call(newer, "2"); !errors.Is(err, ErrRefused) {
		t.Errorf("a key that it does not have: %v", err)
	}
	p.set(false, first, second)
	if err := call(newer, "2"); err != nil {
		t.Errorf("a key that is new: %v", err)
	}
	p.set(true)
	if err := call(key, "1"); err != nil {
		t.Errorf("a known key while it does not answer: %v", err)
	}
	if err := call(newKey(t), "3"); !errors.Is(err, ErrLater) {
		t.Errorf("another key while it does not answer: %v", err)
	}
	p.mu.Lock()
	before := p.requests
	p.mu.Unlock()
	for range 20 {
		if err := call(key, "1"); err != nil {
			t.Error(err)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.requests != before {
		t.Errorf("it is asked %d times for what is known", p.requests-before)
	}
}

// Keys without an id are not known by it: a new one is looked for before a token is refused.
func TestNewKeysWithoutAnID(t *testing.T) {
	p, key, newer := newProvider(t), newKey(t), newKey(t)
	verifier := newOIDC("northbound.auth", config.OIDC{IssuerURL: p.URL, Audience: "slim-cp", JWKSTTL: time.Hour}, hclog.NewNullLogger())
	verifier.keys.(*issuer).fetchInterval = 0
	file := filepath.Join(t.TempDir(), "key")
	fixed := config.JWTKey{Algorithm: "ES256", File: file}
	written := time.Now()
	write := func(key *ecdsa.PrivateKey) {
		p.set(false, jose.JSONWebKey{Key: key.Public()})
		written = written.Add(time.Second)
		if err := errors.Join(os.WriteFile(file, publicPEM(t, key), 0o600), os.Chtimes(file, written, written)); err != nil {
			t.Fatal(err)
		}
	}
	write(key)
	ofFile := newLogin(t, config.Auth{Type: config.AuthJWT, JWT: config.JWT{Key: fixed, Audience: []string{"slim-cp"}}})
	for _, signer := range []*ecdsa.PrivateKey{key, newer} {
		write(signer)
		header := token(t, signer, jose.ES256, "", map[string]any{"iss": p.URL})
		for name, l := range map[string]*Login{"an issuer": {scheme: "Bearer", verify: verifier.verify}, "a file": ofFile} {
			if _, err := l.Caller(with(t.Context(), "192.0.2.1", header)); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
}

// An issuer is asked rarely, whatever keys callers name.
func TestIssuersAreNotFlooded(t *testing.T) {
	p := newProvider(t)
	p.set(false, jose.JSONWebKey{Key: newKey(t).Public(), KeyID: "1"})
	i := newIssuer("northbound.auth", p.URL, time.Hour, hclog.NewNullLogger())
	if _, err := i.freshKeys(t.Context()); err != nil {
		t.Error(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := i.freshKeys(ctx); !errors.Is(err, ErrLater) {
		t.Errorf("%v, and not a wait", err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.requests != 2 {
		t.Errorf("%d requests", p.requests)
	}
}

func TestWrongIssuers(t *testing.T) {
	for name, answer := range map[string]string{
		"another issuer":     `{"issuer": "https://other.example", "jwks_uri": "https://other.example/keys"}`,
		"keys by plain HTTP": `{"issuer": "URL", "jwks_uri": "http://other.example/keys"}`,
		"no JSON":            `<html>`,
		"endless":            strings.Repeat(" ", maxResponseBytes+1),
	} {
		server := httptest.NewServer(nil)
		server.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = w.Write([]byte(strings.ReplaceAll(answer, "URL", server.URL)))
		})
		if _, err := newIssuer("x", server.URL, time.Hour, hclog.NewNullLogger()).cachedKeys(t.Context()); !errors.Is(err, ErrLater) || !errors.Is(err, errIssuer) {
			t.Errorf("%s: %v", name, err)
		}
		server.Close()
	}
}

// Otherwise a host that may guess no more would still learn when it has guessed right.
func TestPasswordOfAnotherHostDoesNotPassTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLogin(t, config.Auth{Type: config.AuthBasic, Users: map[string][]config.Secret{"alice": {"a"}}})
		try := func(host, password string) error {
			_, err := l.Caller(with(t.Context(), host, basic("alice", password)))
			return err
		}
		if err := try("192.0.2.1", "a"); err != nil {
			t.Fatal(err)
		}
		for i := range maxGuesses {
			_, _ = try("192.0.2.1", fmt.Sprint(i)), try("192.0.2.2", fmt.Sprint(i))
		}
		if own, other := try("192.0.2.1", "a"), try("192.0.2.2", "a"); own != nil || !errors.Is(other, ErrLater) {
			t.Errorf("the host that has proved it: %v; the other: %v", own, other)
		}
	})
}
