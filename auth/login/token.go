package login

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/caller"
	"github.com/slim-cp/slim-cp/config"
	"github.com/slim-cp/slim-cp/logging"
)

const (
	// maxTokenBytes is many times what issuers make.
	maxTokenBytes = 16 << 10
	// leeway is how far the clocks of issuers may be off.
	leeway = time.Minute
	// maxTriedKeys bounds the signatures that one token has verified.
	maxTriedKeys = 64
)

// asymmetric are the algorithms whose keys an issuer publishes. Those that use a secret
// are not among them: a public key must never be taken for one.
var asymmetric = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512, jose.EdDSA,
}

// keys are those by which tokens are verified.
type keys interface {
	// known returns them, and blocks while they are fetched. Errors wrap ErrLater.
	known(ctx context.Context) ([]jose.JSONWebKey, error)
	// newest returns keys that are fetched after the call.
	newest(ctx context.Context) ([]jose.JSONWebKey, error)
}

// tokens verifies JWTs.
type tokens struct {
	algorithms []jose.SignatureAlgorithm
	configured string // the algorithm of keys in a file
	keys       keys
	expected   jwt.Expected
	binding    config.SubjectBinding
	proof      caller.Proof
	logger     hclog.Logger // for lines that callers cause
}

func newJWT(key string, settings config.JWT, logger hclog.Logger) (*tokens, error) {
	t := &tokens{
		algorithms: asymmetric, proof: caller.JWT, logger: logging.Limit(logger, hclog.Warn).With("listener", key),
		expected: jwt.Expected{Issuer: settings.Issuer, Subject: settings.Subject, AnyAudience: settings.Audience},
	}
	if settings.Key.Algorithm == "" {
		issuer := newIssuer(key, settings.Issuer, defaultKeyAge, logger)
		t.keys, issuer.caFile = issuer, settings.CAFile
		return t, nil
	}
	t.configured, t.algorithms = settings.Key.Algorithm, []jose.SignatureAlgorithm{jose.SignatureAlgorithm(settings.Key.Algorithm)}
	if settings.Key.Format == "jwks" { // Any other key signs for many subjects, and by one algorithm.
		t.binding, t.algorithms = settings.SubjectBinding, append(slices.Clip(asymmetric), jose.HS256, jose.HS384, jose.HS512)
	}
	fixed, err := newFixedKeys(key+".key", settings.Key, logger.With("listener", key))
	t.keys = fixed
	return t, err
}

func newOIDC(key string, settings config.OIDC, logger hclog.Logger) *tokens {
	issuer := newIssuer(key, settings.IssuerURL, settings.JWKSTTL, logger)
	issuer.caFile = settings.CAFile
	return &tokens{
		algorithms: asymmetric, proof: caller.OIDC, keys: issuer,
		expected: jwt.Expected{Issuer: settings.IssuerURL, AnyAudience: jwt.Audience{settings.Audience}},
	}
}

// verify returns a caller without a name for a token without a subject that can be one.
func (t *tokens) verify(ctx context.Context, text string) (caller.Caller, error) {
	if len(text) > maxTokenBytes {
		return caller.Caller{}, fmt.Errorf("%w: the token has %d bytes, at most %d are accepted", ErrRefused, len(text), maxTokenBytes)
	}
	token, err := jwt.ParseSigned(text, t.algorithms)
	if err != nil || len(token.Headers) != 1 {
		return caller.Caller{}, fmt.Errorf("%w: no JWT, or one with another algorithm than %v", ErrRefused, t.algorithms)
	}
	signers, err := t.signersOf(ctx, token)
	if err != nil {
		return caller.Caller{}, err
	}
	var claims jwt.Claims
	var all map[string]any
	if err := token.UnsafeClaimsWithoutVerification(&claims, &all); err != nil { // The signers have verified them.
		return caller.Caller{}, fmt.Errorf("%w: the claims of the token cannot be read: %.200s", ErrRefused, err.Error())
	}
	if err := t.checkClaims(claims); err != nil {
		return caller.Caller{}, err
	}
	if err := t.checkSigners(signers, claims.Subject); err != nil {
		return caller.Caller{}, err
	}
	c := caller.Caller{Proof: t.proof, Claims: texts(all)}
	if claims.Subject != "" && len(claims.Subject) <= caller.MaxNameBytes {
		c.Name, c.Names = claims.Subject, []string{claims.Subject}
	}
	return c, nil
}

// signersOf returns the keys that verify a token. A set may have one key under several ids.
//
// If the token's kid names a key, only that one counts. Otherwise all keys of its algorithm are
// tried, since a node writes its subject there.
func (t *tokens) signersOf(ctx context.Context, token *jwt.JSONWebToken) ([]jose.JSONWebKey, error) {
	id, algorithm := token.Headers[0].KeyID, token.Headers[0].Algorithm
	var tried []jose.JSONWebKey
	for _, list := range []func(context.Context) ([]jose.JSONWebKey, error){t.keys.known, t.keys.newest} {
		all, err := list(ctx)
		if err != nil {
			return nil, err
		}
		if len(all) == 0 { // That is more likely a mistake than meant, so no node is refused for good.
			return nil, fmt.Errorf("%w: the set of keys has none that can be used", ErrLater)
		}
		tried = slices.DeleteFunc(slices.Clone(all), func(key jose.JSONWebKey) bool { return !t.allows(key, algorithm) })
		named := id != "" && slices.ContainsFunc(tried, func(key jose.JSONWebKey) bool { return key.KeyID == id })
		tried = slices.DeleteFunc(tried, func(key jose.JSONWebKey) bool { return named && key.KeyID != id && key.KeyID != "" })
		signers := slices.DeleteFunc(slices.Clone(tried[:min(len(tried), maxTriedKeys)]), func(key jose.JSONWebKey) bool { return token.Claims(key.Key) != nil })
		if len(signers) > 0 {
			return signers, nil
		}
		if named && len(tried) == 1 { // No newer key can have signed it.
			break
		}
	}
	if len(tried) > maxTriedKeys {
		return nil, heldBack("the token does not name its key by kid, and only %d of %d keys are tried", maxTriedKeys, len(tried))
	}
	return nil, fmt.Errorf("%w: the signature of the token is wrong: no known key for %s has made it", ErrRefused, algorithm)
}

// allows reports whether a key may verify an algorithm: the configured one, or that which the key names.
// An issuer's key may verify any that fits its type.
func (t *tokens) allows(key jose.JSONWebKey, algorithm string) bool {
	return t.configured == "" || algorithm == t.configured || algorithm == key.Algorithm
}

func (t *tokens) checkClaims(claims jwt.Claims) error {
	if claims.Expiry == nil {
		return fmt.Errorf("%w: the token never expires", ErrRefused)
	}
	switch err := claims.ValidateWithLeeway(t.expected.WithTime(time.Now()), leeway); {
	case errors.Is(err, jwt.ErrExpired):
		return fmt.Errorf("%w: %w at %s", ErrRefused, ErrExpired, claims.Expiry.Time().UTC().Format(time.RFC3339))
	case errors.Is(err, jwt.ErrNotValidYet), errors.Is(err, jwt.ErrIssuedInTheFuture):
		return heldBack("the token of %.100q is not valid yet: check the clocks", claims.Subject)
	case errors.Is(err, jwt.ErrInvalidSubject): // Upstream does not check it, and its examples set it.
		return heldBack("the token is of %.100q, and auth.claims.subject is %.100q: remove that key to accept any subject", claims.Subject, t.expected.Subject)
	case err != nil:
		return fmt.Errorf("%w: the token has an %s", ErrRefused, strings.TrimPrefix(err.Error(), "go-jose/go-jose/jwt: validation failed, "))
	case len(t.expected.AnyAudience) == 0 && len(claims.Audience) > 0: // RFC 7519, section 4.1.3
		return heldBack("the token of %.100q is for the audience %.100q, and auth.claims.audience names none", claims.Subject, strings.Join(claims.Audience, ", "))
	}
	return nil
}

// checkSigners returns nil if one of the keys may sign for a subject.
func (t *tokens) checkSigners(signers []jose.JSONWebKey, subject string) error {
	signers = slices.DeleteFunc(signers, func(key jose.JSONWebKey) bool { return key.Use == forEncryption })
	switch {
	case len(signers) == 0:
		return heldBack("the token of %.100q is signed by a key for encryption", subject)
	case t.binding == config.BindingOff || slices.ContainsFunc(signers, func(key jose.JSONWebKey) bool { return owns(key, subject) }):
		return nil
	case t.binding == config.BindingEnforce:
		return heldBack("the subject %.100q does not own the key %.100q that signed the token (auth.subject_binding)", subject, signers[0].KeyID)
	}
	t.logger.Warn("the subject of a token does not own the key that signed it", "subject", fmt.Sprintf("%.100s", subject), "kid", signers[0].KeyID)
	return nil
}
