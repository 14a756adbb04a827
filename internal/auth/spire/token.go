package spire

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/spiffe/go-spiffe/v2/bundle/jwtbundle"
	"github.com/spiffe/go-spiffe/v2/spiffeid"
	"github.com/spiffe/go-spiffe/v2/svid/jwtsvid"
)

const (
	// maxTokenBytes limits the size of a token. It is many times the size of the tokens that agents issue.
	maxTokenBytes = 16 << 10
	// maxVerified limits the cache of verified tokens, at 100 bytes each. Only callers with valid
	// tokens can fill it. A full cache is cleared.
	maxVerified = 10_000
	// nodeAudience is the audience of the nodes' tokens.
	nodeAudience = "slim"
)

// ErrRefused is wrapped by errors about a token that is not accepted.
var ErrRefused = errors.New("JWT-SVID was not accepted")

// ErrExpired is wrapped together with ErrRefused if a token has expired.
var ErrExpired = errors.New("it has expired")

// algorithms are the signature algorithms allowed for JWT-SVIDs.
var algorithms = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512,
}

// verifier checks the JWT-SVIDs of every trust domain for which the agent has a bundle. It caches
// verified tokens, since nodes send the same token at every registration, and callers with every call.
type verifier struct {
	agent     *Agent
	audiences []string

	mu       sync.Mutex
	keys     *jwtbundle.Set // the bundles that verified the cached tokens; new bundles may have revoked keys
	verified map[[sha256.Size]byte]verifiedToken
}

// verifiedToken is the cached result of verifying a token.
type verifiedToken struct {
	id        spiffeid.ID
	expiresAt time.Time
}

func (v *verifier) verify(token string) (spiffeid.ID, error) {
	stale := v.agent.jwtBundlesStale.Load() || v.agent.Problem() != "" // Read staleness before the bundles, since an update stores the bundles before it clears the flag.
	keys := v.agent.jwtBundles.Load()
	switch {
	case keys == nil:
		return spiffeid.ID{}, v.agent.unavailableError("JWT bundles")
	case token == "":
		return spiffeid.ID{}, fmt.Errorf("%w: there is none", ErrRefused)
	case len(token) > maxTokenBytes:
		return spiffeid.ID{}, fmt.Errorf("%w: %d bytes, at most %d are accepted", ErrRefused, len(token), maxTokenBytes)
	}
	hash := sha256.Sum256([]byte(token))
	if id, ok := v.lookupVerified(keys, hash); ok {
		return id, nil
	}
	svid, err := jwtsvid.ParseAndValidate(token, keys, v.audiences)
	if err != nil {
		return spiffeid.ID{}, v.classifyFailure(token, keys, stale, err)
	}
	v.cacheVerified(keys, hash, verifiedToken{svid.ID, svid.Expiry})
	return svid.ID, nil
}

// classifyFailure returns the error for a token that go-spiffe rejected. If the bundles are stale and
// lack the token's key, the error wraps ErrUnavailable, since the agent may have a newer key.
func (v *verifier) classifyFailure(token string, keys *jwtbundle.Set, stale bool, cause error) error {
	var claims jwt.Claims
	if parsed, err := jwt.ParseSigned(token, algorithms); err == nil && parsed.UnsafeClaimsWithoutVerification(&claims) == nil {
		if id, err := spiffeid.FromString(claims.Subject); err == nil && stale {
			if bundle, ok := keys.Get(id.TrustDomain()); !ok || !bundle.HasJWTAuthority(parsed.Headers[0].KeyID) {
				return v.agent.unavailableError(fmt.Sprintf("key %.100q of trust domain %.100q", parsed.Headers[0].KeyID, id.TrustDomain()))
			}
		}
		if claims.Expiry != nil && claims.Expiry.Time().Before(time.Now()) {
			return fmt.Errorf("%w: %w", ErrRefused, ErrExpired)
		}
	}
	return fmt.Errorf("%w: %.300s", ErrRefused, cause.Error()) // truncated, since the error quotes the token's audiences
}

func (v *verifier) lookupVerified(keys *jwtbundle.Set, hash [sha256.Size]byte) (spiffeid.ID, bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	found, ok := v.verified[hash]
	return found.id, ok && v.keys == keys && time.Now().Before(found.expiresAt)
}

func (v *verifier) cacheVerified(keys *jwtbundle.Set, hash [sha256.Size]byte, found verifiedToken) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.keys != keys || len(v.verified) >= maxVerified {
		v.keys, v.verified = keys, map[[sha256.Size]byte]verifiedToken{}
	}
	v.verified[hash] = found
}

// Callers verifies the bearer tokens of a listener's callers.
type Callers struct {
	verifier
	trustDomains []string
}

// NewCallers returns a verifier for tokens that have one of the audiences and belong to one of the
// trust domains. Without trust domains, it accepts only the domain of this process.
func NewCallers(agent *Agent, audiences, trustDomains []string) *Callers {
	return &Callers{verifier{agent: agent, audiences: audiences}, trustDomains}
}

// Verify returns the SPIFFE id that a token proves. It returns ErrUnavailable if the agent has not yet
// sent the data needed to verify it, which is not the caller's fault. It does not block.
func (c *Callers) Verify(token string) (spiffeID string, err error) {
	domains, err := c.agent.resolveTrustDomains(c.trustDomains)
	if err != nil {
		return "", err
	}
	id, err := c.verify(token)
	if err != nil {
		return "", err
	}
	if !slices.Contains(domains, id.TrustDomain()) {
		return "", fmt.Errorf("%w: trust domain %s is none of those accepted here", ErrRefused, id.TrustDomain())
	}
	return id.String(), nil
}

// Nodes verifies the tokens by which nodes register.
type Nodes struct {
	verifier
	matchNodeID bool
}

// NewNodes returns a verifier for nodes of every trust domain for which the agent has a bundle. With
// matchNodeID, the last part of a SPIFFE id must equal the node's id.
func NewNodes(agent *Agent, matchNodeID bool) *Nodes {
	return &Nodes{verifier{agent: agent, audiences: []string{nodeAudience}}, matchNodeID}
}

// Problem describes why no token can be verified. It returns "" if tokens can be verified.
func (n *Nodes) Problem() string {
	if n.agent.jwtBundles.Load() == nil {
		return n.agent.unavailableError("JWT bundles").Error()
	}
	return ""
}

// Prove verifies a node's token and returns its SPIFFE id. The token's trust domain must equal the
// node's group. It returns ErrUnavailable if the token cannot be verified yet. It does not block.
func (n *Nodes) Prove(group, node, token string) (spiffeID string, err error) {
	id, err := n.verify(token)
	switch {
	case err != nil:
		return "", err
	case id.TrustDomain().Name() != group:
		return "", fmt.Errorf("%w: %s is not of trust domain %q, the node's group", ErrRefused, id, group)
	case n.matchNodeID && path.Base(id.Path()) != node:
		return "", fmt.Errorf("%w: %s does not end in %q, the node's id", ErrRefused, id, node)
	}
	return id.String(), nil
}
