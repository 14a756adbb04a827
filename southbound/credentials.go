package southbound

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/cluster/keyring"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/auth"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Credentials are the identity that a node claims when it registers, and the token that proves it.
type Credentials struct {
	Group string // empty: a node without a group
	Node  string // the node's own id, without the group
	Token string
	// ReceivedAt is when the registration arrived. The token's age is measured against it, even if it
	// is validated later.
	ReceivedAt time.Time
}

// Authenticator validates the credentials of registrations.
type Authenticator interface {
	// Authenticate returns a nil error if the credentials are valid under the view. An error is logged,
	// and never sent to the node. The returned Proof identifies a single-use token, and is zero if any
	// number of sessions may use the credentials. With fsm.SharedSecret, the state refuses a
	// registration without a Proof. Authenticate must not block; it may be called again with a newer
	// view.
	Authenticate(view *fsm.View, credentials Credentials) (auth.Proof, error)
}

// errNoGroup refuses a node without a group, for which no shared secret exists.
var errNoGroup = errors.New("a node without a group cannot prove who it is")

// errNoAgent means that this replica was started without a SPIRE agent, so it cannot validate tokens.
// It is about to stop accepting nodes.
var errNoAgent = fmt.Errorf("%w: this replica has no SPIRE agent", ErrAuthUnavailable)

// SVIDs validates the JWT-SVIDs of nodes.
type SVIDs interface {
	// Prove validates a node's token, and returns its SPIFFE id if that belongs to the node's group. It
	// does not block. An error may wrap ErrAuthUnavailable.
	Prove(group, node, token string) (spiffeID string, err error)
}

// fleetAuthenticator authenticates nodes by the method that the fleet configuration in the state selects.
type fleetAuthenticator struct {
	svids   SVIDs // nil: there is no SPIRE agent
	keyring keyring.Keyring
}

func (a fleetAuthenticator) Authenticate(view *fsm.View, c Credentials) (auth.Proof, error) {
	switch kind := view.Fleet().GetRegistrationAuth(); kind {
	case "", "none":
		return auth.Proof{}, nil
	case fsm.SharedSecret:
		if c.Group == "" {
			return auth.Proof{}, errNoGroup
		}
		secret, ok := view.Secret(c.Group)
		proof, err := a.verify(secret.Proto(), ok, c)
		if errors.Is(err, auth.ErrBadMAC) && secret.Old != nil {
			return a.verify(secret.Old, true, c)
		}
		return proof, err
	case fsm.SPIREAuth:
		if a.svids == nil {
			return auth.Proof{}, errNoAgent
		}
		_, err := a.svids.Prove(c.Group, c.Node, c.Token)
		return auth.Proof{}, err
	default:
		return auth.Proof{}, fmt.Errorf("registration with %q is not served by this version", kind)
	}
}

// errOldSecret refuses a token of a group's previous secret, once that has expired.
var errOldSecret = fmt.Errorf("%w: it is of the old one, which has ended", auth.ErrBadMAC)

func (a fleetAuthenticator) verify(secret *slimcppb.GroupSecret, exists bool, c Credentials) (auth.Proof, error) {
	value, err := a.keyring.Decrypt(secret)
	if err != nil {
		return auth.Proof{}, fmt.Errorf("%w: %w", ErrAuthUnavailable, err)
	}
	proof, err := auth.NewVerifier(func(string) ([]byte, bool) { return value, exists }).Verify(c.Group, c.Node, c.Token, c.ReceivedAt)
	if until := secret.GetUntilUnixNanos(); err == nil && until != 0 && c.ReceivedAt.UnixNano() >= until {
		return auth.Proof{}, errOldSecret
	}
	return proof, err
}

// describeCredential describes the credential that a node has presented, in the format of
// fsm.Session.Credential. An unverified token is classified by its form: a JWT has no colon.
func describeCredential(token string, proof auth.Proof) string {
	switch {
	case proof.Secret != "":
		return fsm.SharedSecret + ":" + proof.Secret
	case token == "":
		return fsm.NoAuth
	case strings.Contains(token, ":"):
		return fsm.SharedSecret
	}
	return fsm.SPIREAuth
}

// authenticate checks the registration against a view, and returns the reason to refuse it, or nil. It
// is not safe for concurrent use: the RPC handler calls it until runProposals starts, and after that
// only the goroutine of runProposals.
func (st *stream) authenticate(view *fsm.View) error {
	r := st.registration
	if r.parseErr != nil {
		return r.parseErr
	}
	proof, err := st.service.authenticator.Authenticate(view, r.credentials)
	// An evicted node is refused here, so that its retries cause no writes to the Raft log. Its
	// credentials decide whether it may learn of the eviction.
	switch isEvicted := view.Evicted(r.credentials.Group, r.credentials.Node); {
	case isEvicted && err == nil:
		return fmt.Errorf("node %s %w", r.nodeID, fsm.ErrEvicted)
	case isEvicted && !errors.Is(err, ErrAuthUnavailable):
		return fmt.Errorf("node %s %w, and its %w", r.nodeID, fsm.ErrEvicted, errDenied)
	case err != nil:
		return fmt.Errorf("%w: %w", errDenied, err)
	}
	r.command.Credential = describeCredential(r.credentials.Token, proof)
	if proof != (auth.Proof{}) {
		r.command.TokenHash = proof.Hash[:]
		r.command.TokenExpiresUnixNanos = proof.Expires.UnixNano()
		secret, _ := view.Secret(r.credentials.Group)
		r.command.SecretIndex = secret.Index
	}
	return nil
}

// authenticateFirst is authenticate for a stream that has had no session. It also refuses a token that
// was used before: Apply would do that too, but only after each retry has been written to the Raft log.
func (st *stream) authenticateFirst(view *fsm.View) error {
	if err := st.authenticate(view); err != nil {
		return err
	}
	if r := st.registration; view.TokenUsed(string(r.command.GetTokenHash()), fsm.SessionName{}, r.credentials.ReceivedAt) {
		return fsm.ErrReplayed
	}
	return nil
}
