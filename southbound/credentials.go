package southbound

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/auth"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/keyring"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Credentials are what a node says of itself when it registers, and its proof.
type Credentials struct {
	Group string // empty: a node without a group
	Node  string // the node's own id, without the group
	Token string
	// ReceivedAt is what a token's age is judged by, whenever it is judged.
	ReceivedAt time.Time
}

// Authenticator judges the credentials of registrations.
type Authenticator interface {
	// Authenticate returns nil if the credentials prove what they say, by the
	// rules of the view, or else why not: that is logged and the node never told.
	// The proof is zero if any number of sessions may use the credentials; under
	// fsm.SharedSecret the state takes no registration without one. It must not
	// block; it may be asked again with a newer view.
	Authenticate(view *fsm.View, credentials Credentials) (auth.Proof, error)
}

// errNoGroup: without a group there is no secret.
var errNoGroup = errors.New("a node without a group cannot prove who it is")

// errNoAgent: this replica was started without one, and its listeners are about to pause.
var errNoAgent = fmt.Errorf("%w: this replica has no SPIRE agent", ErrAuthUnavailable)

// SVIDs judges the JWT-SVIDs of nodes.
type SVIDs interface {
	// Prove returns the SPIFFE id of a node's token if that is one of its group. It does
	// not block. An error may wrap ErrAuthUnavailable.
	Prove(group, node, token string) (spiffeID string, err error)
}

// fleetAuthenticator goes by the kind of authentication in the state.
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

// errOldSecret is a kind of wrong secret.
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

// credentialOf says what a node has presented, as fsm.Session.Credential does. A token that nobody
// had to check is told by its form: a JWT has no colon.
func credentialOf(token string, proof auth.Proof) string {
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

// judge says why the registration is to be refused by a view, nil if it is not. It
// is called by the handler until propose runs, and by propose from then on.
func (st *stream) judge(view *fsm.View) error {
	r := st.registration
	if r.fault != nil {
		return r.fault
	}
	if view.Evicted(r.credentials.Group, r.credentials.Node) { // A sidecar goes on trying, which must not cost a write.
		return fmt.Errorf("node %s %w", r.nodeID, fsm.ErrEvicted)
	}
	proof, err := st.service.authenticator.Authenticate(view, r.credentials)
	if err != nil {
		return fmt.Errorf("%w: %w", errDenied, err)
	}
	r.command.Credential = credentialOf(r.credentials.Token, proof)
	if proof != (auth.Proof{}) {
		r.command.TokenHash = proof.Hash[:]
		r.command.TokenExpiresUnixNanos = proof.Expires.UnixNano()
		secret, _ := view.Secret(r.credentials.Group)
		r.command.SecretIndex = secret.Index
	}
	return nil
}
