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

	"github.com/slim-cp/slim-cp/internal/auth/caller"
	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/internal/telemetry/logging"
)

const (
	// maxTokenBytes limits the size of a token. It is many times the size of the tokens that issuers create.
	maxTokenBytes = 16 << 10
	// leeway is the tolerated clock skew of issuers.
	leeway = time.Minute
	// maxTriedKeys limits how many keys are tried to verify the signature of one token.
	maxTriedKeys = 64
)

// asymmetricAlgorithms are the algorithms accepted with an issuer's published keys. HMAC algorithms are
// excluded, so that a public key is never used as a shared secret.
var asymmetricAlgorithms = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512, jose.EdDSA,
}

// keySource provides the keys that verify tokens.
type keySource interface {
	// cachedKeys returns the current keys, and blocks if they must be fetched first. Errors wrap ErrLater.
	cachedKeys(ctx context.Context) ([]jose.JSONWebKey, error)
	// freshKeys returns keys that were fetched after the call began.
	freshKeys(ctx context.Context) ([]jose.JSONWebKey, error)
}

// jwtVerifier verifies JWTs.
type jwtVerifier struct {
	algorithms          []jose.SignatureAlgorithm
	configuredAlgorithm string // the algorithm of the configured keys; "" for an issuer's keys
	keys                keySource
	expected            jwt.Expected
	binding             config.SubjectBinding
	authMethod          caller.AuthMethod
	logger              hclog.Logger // rate-limited, since callers can trigger its lines
}

func newJWT(key string, settings config.JWT, logger hclog.Logger) (*jwtVerifier, error) {
	t := &jwtVerifier{
		algorithms: asymmetricAlgorithms, authMethod: caller.JWT, logger: logging.Limit(logger, hclog.Warn).With("listener", key),
		expected: jwt.Expected{Issuer: settings.Issuer, Subject: settings.Subject, AnyAudience: settings.Audience},
	}
	if settings.Key.Algorithm == "" {
		issuer := newIssuer(key, settings.Issuer, defaultMaxKeyAge, logger)
		t.keys, issuer.caFile = issuer, settings.CAFile
		return t, nil
	}
	t.configuredAlgorithm, t.algorithms = settings.Key.Algorithm, []jose.SignatureAlgorithm{jose.SignatureAlgorithm(settings.Key.Algorithm)}
	if settings.Key.Format == "jwks" { // Only a JWKS allows subject binding and several algorithms. A key in another format signs for many subjects, with one algorithm.
		t.binding, t.algorithms = settings.SubjectBinding, append(slices.Clip(asymmetricAlgorithms), jose.HS256, jose.HS384, jose.HS512)
	}
	fixed, err := newConfiguredKeys(key+".key", settings.Key, logger.With("listener", key))
	t.keys = fixed
	return t, err
}

func newOIDC(key string, settings config.OIDC, logger hclog.Logger) *jwtVerifier {
	issuer := newIssuer(key, settings.IssuerURL, settings.JWKSTTL, logger)
	issuer.caFile = settings.CAFile
	return &jwtVerifier{
		algorithms: asymmetricAlgorithms, authMethod: caller.OIDC, keys: issuer,
		expected: jwt.Expected{Issuer: settings.IssuerURL, AnyAudience: jwt.Audience{settings.Audience}},
	}
}

// verify checks a JWT and returns its caller. The caller has no name if the token's subject is missing
// or too long.
func (t *jwtVerifier) verify(ctx context.Context, text string) (caller.Caller, error) {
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
	if err := token.UnsafeClaimsWithoutVerification(&claims, &all); err != nil { // signersOf has verified the signature.
		return caller.Caller{}, fmt.Errorf("%w: the claims of the token cannot be read: %.200s", ErrRefused, err.Error())
	}
	if err := t.checkClaims(claims); err != nil {
		return caller.Caller{}, err
	}
	if err := t.checkSigners(signers, claims.Subject); err != nil {
		return caller.Caller{}, err
	}
	c := caller.Caller{AuthMethod: t.authMethod, Claims: flattenClaims(all)}
	if claims.Subject != "" && len(claims.Subject) <= caller.MaxNameBytes {
		c.Name, c.Names = claims.Subject, []string{claims.Subject}
	}
	return c, nil
}

// signersOf returns the keys that verify a token's signature. There may be several, since a key set may
// list one key under several ids.
//
// If the token's kid names a key, only that key counts. Otherwise all keys of its algorithm are tried,
// since a node writes its subject into kid.
func (t *jwtVerifier) signersOf(ctx context.Context, token *jwt.JSONWebToken) ([]jose.JSONWebKey, error) {
	id, algorithm := token.Headers[0].KeyID, token.Headers[0].Algorithm
	var tried []jose.JSONWebKey
	for _, list := range []func(context.Context) ([]jose.JSONWebKey, error){t.keys.cachedKeys, t.keys.freshKeys} {
		all, err := list(ctx)
		if err != nil {
			return nil, err
		}
		if len(all) == 0 { // An empty key set is probably a mistake, so return a temporary error and reject no node for good.
			return nil, fmt.Errorf("%w: the set of keys has none that can be used", ErrLater)
		}
		tried = slices.DeleteFunc(slices.Clone(all), func(key jose.JSONWebKey) bool { return !t.allowsAlgorithm(key, algorithm) })
		named := id != "" && slices.ContainsFunc(tried, func(key jose.JSONWebKey) bool { return key.KeyID == id })
		tried = slices.DeleteFunc(tried, func(key jose.JSONWebKey) bool { return named && key.KeyID != id && key.KeyID != "" })
		signers := slices.DeleteFunc(slices.Clone(tried[:min(len(tried), maxTriedKeys)]), func(key jose.JSONWebKey) bool { return token.Claims(key.Key) != nil })
		if len(signers) > 0 {
			return signers, nil
		}
		if named && len(tried) == 1 { // The token names a known key, so fetching newer keys cannot help.
			break
		}
	}
	if len(tried) > maxTriedKeys {
		return nil, retryableRefusal("the token does not name its key by kid, and only %d of %d keys are tried", maxTriedKeys, len(tried))
	}
	return nil, fmt.Errorf("%w: the signature of the token is wrong: no known key for %s has made it", ErrRefused, algorithm)
}

// allowsAlgorithm reports whether a key may verify a signature with the given algorithm. A configured
// key may use the configured algorithm, or the algorithm that the key itself names. An issuer's key may
// use any algorithm that fits its type.
func (t *jwtVerifier) allowsAlgorithm(key jose.JSONWebKey, algorithm string) bool {
	return t.configuredAlgorithm == "" || algorithm == t.configuredAlgorithm || algorithm == key.Algorithm
}

func (t *jwtVerifier) checkClaims(claims jwt.Claims) error {
	if claims.Expiry == nil {
		return fmt.Errorf("%w: the token never expires", ErrRefused)
	}
	switch err := claims.ValidateWithLeeway(t.expected.WithTime(time.Now()), leeway); {
	case errors.Is(err, jwt.ErrExpired):
		return fmt.Errorf("%w: %w at %s", ErrRefused, ErrExpired, claims.Expiry.Time().UTC().Format(time.RFC3339))
	case errors.Is(err, jwt.ErrNotValidYet), errors.Is(err, jwt.ErrIssuedInTheFuture):
		return retryableRefusal("the token of %.100q is not valid yet: check the clocks", claims.Subject)
	case errors.Is(err, jwt.ErrInvalidSubject): // Refuse only temporarily: upstream ignores the subject, yet its example files configure one.
		return retryableRefusal("the token is of %.100q, and auth.claims.subject is %.100q: remove that key to accept any subject", claims.Subject, t.expected.Subject)
	case errors.Is(err, jwt.ErrInvalidIssuer):
		return fmt.Errorf("%w: the token has an invalid issuer claim (iss)", ErrRefused)
	case errors.Is(err, jwt.ErrInvalidAudience):
		return fmt.Errorf("%w: the token has an invalid audience claim (aud)", ErrRefused)
	case err != nil:
		return fmt.Errorf("%w: %w", ErrRefused, err)
	case len(t.expected.AnyAudience) == 0 && len(claims.Audience) > 0: // RFC 7519, section 4.1.3
		return retryableRefusal("the token of %.100q is for the audience %.100q, and auth.claims.audience names none", claims.Subject, strings.Join(claims.Audience, ", "))
	}
	return nil
}

// checkSigners returns nil if one of the keys that verified a token may sign for the token's subject. A
// key for encryption never may, and an enforced subject binding requires the subject to own the key.
func (t *jwtVerifier) checkSigners(signers []jose.JSONWebKey, subject string) error {
	signers = slices.DeleteFunc(signers, func(key jose.JSONWebKey) bool { return key.Use == forEncryption })
	switch {
	case len(signers) == 0:
		return retryableRefusal("the token of %.100q is signed by a key for encryption", subject)
	case t.binding == config.BindingOff || slices.ContainsFunc(signers, func(key jose.JSONWebKey) bool { return subjectOwnsKey(key, subject) }):
		return nil
	case t.binding == config.BindingEnforce:
		return retryableRefusal("the subject %.100q does not own the key %.100q that signed the token (auth.subject_binding)", subject, signers[0].KeyID)
	}
	t.logger.Warn("the subject of a token does not own the key that signed it", "subject", fmt.Sprintf("%.100s", subject), "kid", signers[0].KeyID)
	return nil
}
