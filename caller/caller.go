package caller

import (
	"context"
	"fmt"
	"net"
	"slices"
)

// Proof says how a caller proved its name.
type Proof uint8

// Proofs. The zero value is None.
const (
	None        Proof = iota // nothing was proved
	Unix                     // the caller may open the Unix socket of the listener
	Certificate              // a client certificate that the listener's authorities vouch for
	Basic                    // user and password
	JWT                      // a token by a key of the configuration
	OIDC                     // a token of an OpenID provider
	SPIRE                    // a JWT-SVID
)

var proofNames = []string{"none", "unix", "certificate", "basic", "jwt", "oidc", "spire"}

// String implements fmt.Stringer.
func (p Proof) String() string { return nameOf(proofNames, int(p)) }

// Role says what a caller may do. A higher one may do all that a lower one may.
type Role uint8

// Roles, in ascending order. The zero value is NoRole.
const (
	NoRole   Role = iota
	Reader        // lists, explanations, status
	Operator      // also the topology and the groups
	Admin         // also the cluster, snapshots and the fleet configuration
)

var roleNames = []string{"none", "reader", "operator", "admin"}

// String implements fmt.Stringer.
func (r Role) String() string { return nameOf(roleNames, int(r)) }

// ParseRole returns the role of a name.
func ParseRole(name string) (Role, error) {
	at := slices.Index(roleNames, name)
	if at < 0 {
		return NoRole, fmt.Errorf("role %.64q: accepted are none, reader, operator and admin", name)
	}
	return Role(at), nil
}

func nameOf(names []string, at int) string {
	if at >= len(names) {
		return fmt.Sprintf("unknown(%d)", at)
	}
	return names[at]
}

// Caller is who makes a call.
type Caller struct {
	// Name is the one that was proved, of at most MaxNameBytes: a user, a token's
	// subject, a SPIFFE id, or a name of a certificate. Empty if Proof is None.
	Name  string
	Proof Proof
	// Address is where the call came from, of at most MaxAddressBytes.
	Address string
	// Role is NoRole until the roles of the listener were applied.
	Role Role
	// Local callers came through a Unix socket, or from loopback to a listener that is
	// bound to loopback.
	Local bool

	// Names are all that were proved, Name among them: a certificate may have several.
	// They and Claims are for the roles of the listener, and do not travel.
	Names []string
	// Claims are the values of those of a token, nested ones by their dotted paths.
	Claims map[string][]string
}

// Host returns the address without its port.
func (c Caller) Host() string {
	if host, _, err := net.SplitHostPort(c.Address); err == nil {
		return host
	}
	return c.Address
}

type contextKey struct{}

// NewContext returns a context that carries a caller.
func NewContext(ctx context.Context, c Caller) context.Context {
	return context.WithValue(ctx, contextKey{}, c)
}

// FromContext returns the caller that a context carries, and whether there is one.
func FromContext(ctx context.Context) (Caller, bool) {
	c, ok := ctx.Value(contextKey{}).(Caller)
	return c, ok
}
