package auth

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/slim-cp/slim-cp/internal/files/input"
)

const (
	// MaxAge is how old a token may be (protocol A6).
	MaxAge = time.Hour
	// MaxAhead is how far in the future a token's timestamp may be, to allow for the clock skew of
	// nodes (protocol A6).
	MaxAhead = 5 * time.Minute
	// MinSecretBytes is the minimum length of a secret that nodes can use.
	MinSecretBytes = 32

	// maxTokenBytes limits the size of a token. A node's token is far smaller: it has ids of at most
	// 253 bytes, and a key.
	maxTokenBytes = 16 << 10
	tokenParts    = 5
	macBytes      = 43 // the length of 32 bytes in base64url
	suffixBytes   = 8
)

// Reasons why a token is rejected. Errors of this package wrap one of them.
var (
	ErrNoToken     = errors.New("credentials are required and were not given")
	ErrNoSecret    = errors.New("no registration secret is known for the group")
	ErrShortSecret = fmt.Errorf("secret is shorter than %d bytes", MinSecretBytes)
	ErrMalformed   = errors.New("token is malformed")
	ErrExpired     = errors.New("token is too old")
	ErrNotYetValid = errors.New("token is from the future")
	ErrBadMAC      = errors.New("token was not made with the group's secret")
	ErrIdentity    = errors.New("token is of another node")
)

// encoding is strict base64url, so the same bytes have only one accepted encoding.
var encoding = base64.RawURLEncoding.Strict()

// Proof describes a token that was accepted, without containing the token.
type Proof struct {
	// Hash identifies the token. It is unique, since a token has only one valid encoding.
	Hash [sha256.Size]byte
	// Expires is the time after which no replica accepts the token, allowing for a clock skew of
	// MaxAhead between replicas.
	Expires time.Time
	// Secret is the Fingerprint of the secret that the token was made with.
	Secret string
}

// Verifier checks registration tokens. It looks up the group's secret once per token. The zero value
// has no secrets.
type Verifier struct {
	lookupSecret func(group string) ([]byte, bool)
}

// NewVerifier returns a verifier for the secrets of groups.
func NewVerifier(secret func(group string) ([]byte, bool)) Verifier {
	return Verifier{lookupSecret: secret}
}

// Verify checks that a token authenticates its bearer as the given node of the given group. at is when
// the token was received. The error wraps one of this package's Err values, and adds details.
func (v Verifier) Verify(group, node, token string, at time.Time) (Proof, error) {
	if token == "" {
		return Proof{}, ErrNoToken
	}
	if v.lookupSecret == nil {
		return Proof{}, ErrNoSecret
	}
	secret, ok := v.lookupSecret(group)
	switch {
	case !ok:
		return Proof{}, ErrNoSecret
	case len(secret) < MinSecretBytes:
		return Proof{}, ErrShortSecret
	}
	parsed, err := parseToken(token)
	if err != nil {
		return Proof{}, err
	}
	if err := parsed.check(secret, at); err != nil {
		return Proof{}, err
	}
	if !idMatchesNode(parsed.id, group, node) {
		return Proof{}, fmt.Errorf("%w: it is for %q, the node is %q of group %q", ErrIdentity, parsed.id, node, group)
	}
	return Proof{
		Hash:    sha256.Sum256([]byte(token)),
		Expires: time.Unix(parsed.signedAt, 0).Add(MaxAge + MaxAhead),
		Secret:  Fingerprint(secret),
	}, nil
}

// Fingerprint returns a short hash that distinguishes the secrets of a group. It ignores what an editor
// may add to a secret, such as a final newline. Its 32 bits do not help an attacker to guess a random
// secret.
func Fingerprint(secret []byte) string {
	sum := sha256.Sum256([]byte("slim-cp fingerprint " + input.BareSecret(secret)))
	return hex.EncodeToString(sum[:4])
}

// token is a parsed registration token.
type token struct {
	id       string
	signedAt int64 // Unix seconds
	claims   string
	mac      string
	// signedText is the part of the token that the MAC covers.
	signedText string
}

func parseToken(text string) (token, error) {
	if len(text) > maxTokenBytes {
		return token{}, fmt.Errorf("%w: %d bytes, at most %d are accepted", ErrMalformed, len(text), maxTokenBytes)
	}
	fields := strings.Split(text, ":")
	if len(fields) != tokenParts {
		return token{}, fmt.Errorf("%w: expected %d parts, got %d", ErrMalformed, tokenParts, len(fields))
	}
	t := token{id: fields[0], claims: fields[3], mac: fields[4]}
	if !validID(t.id) {
		return token{}, fmt.Errorf("%w: the id is empty, has white space in it or is not UTF-8", ErrMalformed)
	}
	// The timestamp is limited to 62 bits, so that differences of times do not overflow an int64.
	signed, err := strconv.ParseUint(fields[1], 10, 62)
	if err != nil {
		return token{}, fmt.Errorf("%w: the time is not a number of seconds", ErrMalformed)
	}
	t.signedAt = int64(signed)
	t.signedText = text[:len(text)-len(t.mac)-1]
	return t, nil
}

func validID(id string) bool {
	return id != "" && utf8.ValidString(id) && !strings.ContainsFunc(id, unicode.IsSpace)
}

func (t token) check(secret []byte, at time.Time) error {
	now := at.Unix()
	switch {
	case t.signedAt < now && now-t.signedAt > int64(MaxAge/time.Second):
		return fmt.Errorf("%w: %d seconds, at most %d are accepted", ErrExpired, now-t.signedAt, int64(MaxAge/time.Second))
	case t.signedAt > now && t.signedAt-now > int64(MaxAhead/time.Second):
		return fmt.Errorf("%w: %d seconds ahead, at most %d are accepted", ErrNotYetValid, t.signedAt-now, int64(MaxAhead/time.Second))
	case len(t.mac) != macBytes:
		return fmt.Errorf("%w: the MAC has %d characters, expected %d", ErrMalformed, len(t.mac), macBytes)
	}
	// Compare the MACs in encoded form. If several encodings of one MAC were accepted, a used token
	// could be replayed in another encoding.
	if !slices.ContainsFunc(input.SecretVariants(secret, MinSecretBytes), func(secret []byte) bool {
		return hmac.Equal([]byte(t.mac), []byte(mac(secret, t.signedText)))
	}) {
		return ErrBadMAC
	}
	return checkClaims(t.claims)
}

// checkClaims rejects claims that are neither empty nor a JSON object in base64url, since no node sends
// such claims. Their content is not used.
func checkClaims(text string) error {
	if text == "" {
		return nil
	}
	decoded, err := encoding.DecodeString(text)
	if err != nil {
		return fmt.Errorf("%w: the claims are not base64url", ErrMalformed)
	}
	var claims map[string]json.RawMessage
	if err := json.Unmarshal(decoded, &claims); err != nil || claims == nil {
		return fmt.Errorf("%w: the claims are not a JSON object", ErrMalformed)
	}
	return nil
}

// idMatchesNode reports whether a token's id names the given node. The suffix must have its exact form:
// if any text after "_" were accepted, "node_1" could impersonate "node".
func idMatchesNode(id, group, node string) bool {
	suffix, ok := strings.CutPrefix(id, group+"/"+node)
	if !ok {
		return false
	}
	if suffix == "" {
		return true
	}
	random, ok := strings.CutPrefix(suffix, "_")
	return ok && len(random) == suffixBytes && strings.Trim(random, alphanumeric) == ""
}

const alphanumeric = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"

// mac returns the encoded MAC of a text.
func mac(secret []byte, text string) string {
	hash := hmac.New(sha256.New, secret)
	hash.Write([]byte(text))
	return encoding.EncodeToString(hash.Sum(nil))
}
