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
	// maxTokenBytes is many times what agents issue.
	maxTokenBytes = 16 << 10
	// maxVerified bounds the tokens that a verifier remembers, 100 bytes each. Only
	// holders of a good token can fill it; it begins anew then.
	maxVerified = 10_000
	// nodeAudience is what nodes have their tokens made for.
	nodeAudience = "slim"
)

// ErrRefused is wrapped by errors about a token that proves nothing here.
var ErrRefused = errors.New("JWT-SVID was not accepted")

// ErrExpired is wrapped beside ErrRefused if the time of a token is over.
var ErrExpired = errors.New("it has expired")

// algorithms are those that JWT-SVIDs may have.
var algorithms = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512,
}

// verifier checks JWT-SVIDs of every trust domain that the agent has a bundle of. A
// signature is verified once: nodes send the same token at every registration, callers
// with every call.
type verifier struct {
	agent     *Agent
	audiences []string

	mu       sync.Mutex
	keys     *jwtbundle.Set // that verified them: others may be good when keys were revoked
	verified map[[sha256.Size]byte]document
}

// document is a token that was verified.
type document struct {
	id      spiffeid.ID
	expires time.Time
}

func (v *verifier) verify(token string) (spiffeid.ID, error) {
	stale := v.agent.keysStale.Load() || v.agent.Problem() != "" // before the keys, which are stored first
	keys := v.agent.keys.Load()
	switch {
	case keys == nil:
		return spiffeid.ID{}, v.agent.unavailable("JWT bundles")
	case token == "":
		return spiffeid.ID{}, fmt.Errorf("%w: there is none", ErrRefused)
	case len(token) > maxTokenBytes:
		return spiffeid.ID{}, fmt.Errorf("%w: %d bytes, at most %d are accepted", ErrRefused, len(token), maxTokenBytes)
	}
	hash := sha256.Sum256([]byte(token))
	if id, ok := v.known(keys, hash); ok {
		return id, nil
	}
	svid, err := jwtsvid.ParseAndValidate(token, keys, v.audiences)
	if err != nil {
		return spiffeid.ID{}, v.explain(token, keys, stale, err)
	}
	v.remember(keys, hash, document{svid.ID, svid.Expiry})
	return svid.ID, nil
}

// explain says why the library did not accept a token. That a key is not among stale ones says
// nothing: the agent would have told a new key by now.
func (v *verifier) explain(token string, keys *jwtbundle.Set, stale bool, cause error) error {
	var claims jwt.Claims
	if parsed, err := jwt.ParseSigned(token, algorithms); err == nil && parsed.UnsafeClaimsWithoutVerification(&claims) == nil {
		if id, err := spiffeid.FromString(claims.Subject); err == nil && stale {
			if bundle, ok := keys.Get(id.TrustDomain()); !ok || !bundle.HasJWTAuthority(parsed.Headers[0].KeyID) {
				return v.agent.unavailable(fmt.Sprintf("key %.100q of trust domain %.100q", parsed.Headers[0].KeyID, id.TrustDomain()))
			}
		}
		if claims.Expiry != nil && claims.Expiry.Time().Before(time.Now()) {
			return fmt.Errorf("%w: %w", ErrRefused, ErrExpired)
		}
	}
	return fmt.Errorf("%w: %.300s", ErrRefused, cause.Error()) // it quotes the token's audiences
}

func (v *verifier) known(keys *jwtbundle.Set, hash [sha256.Size]byte) (spiffeid.ID, bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	found, ok := v.verified[hash]
	return found.id, ok && v.keys == keys && time.Now().Before(found.expires)
}

func (v *verifier) remember(keys *jwtbundle.Set, hash [sha256.Size]byte, found document) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.keys != keys || len(v.verified) >= maxVerified {
		v.keys, v.verified = keys, map[[sha256.Size]byte]document{}
	}
	v.verified[hash] = found
}

// Callers verifies the bearer tokens of a listener's callers.
type Callers struct {
	verifier
	trustDomains []string
}

// NewCallers returns a verifier for tokens that are made for one of the audiences, of
// callers in one of the trust domains, or in that of this process if none is named.
func NewCallers(agent *Agent, audiences, trustDomains []string) *Callers {
	return &Callers{verifier{agent: agent, audiences: audiences}, trustDomains}
}

// Verify returns the SPIFFE id that a token proves. ErrUnavailable says that the agent has
// not told yet by what to judge, which is not the caller's fault. It does not block.
func (c *Callers) Verify(token string) (spiffeID string, err error) {
	domains, err := c.agent.trusted(c.trustDomains)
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

// NewNodes returns a verifier for nodes of every trust domain that the agent has a bundle
// of. With matchNodeID the last part of a SPIFFE id has to be the node's id.
func NewNodes(agent *Agent, matchNodeID bool) *Nodes {
	return &Nodes{verifier{agent: agent, audiences: []string{nodeAudience}}, matchNodeID}
}

// Problem says why no token can be judged, "" if tokens can be.
func (n *Nodes) Problem() string {
	if n.agent.keys.Load() == nil {
		return n.agent.unavailable("JWT bundles").Error()
	}
	return ""
}

// Prove returns the SPIFFE id of a node's token, which has to be of the trust domain whose
// name is the node's group. ErrUnavailable says that it cannot be judged yet. It does not
// block.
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
