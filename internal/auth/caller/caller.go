package caller

import (
	"context"
	"fmt"
	"net"
	"slices"
)

// AuthMethod is the method by which a caller proved its name.
type AuthMethod uint8

// Authentication methods. The zero value is None.
const (
	None        AuthMethod = iota // not authenticated
	Unix                          // the caller may open the Unix socket of the listener
	Certificate                   // a client certificate verified by the listener's CAs
	Basic                         // user and password
	JWT                           // a token accepted by the listener's jwt settings
	OIDC                          // a token of an OpenID provider
	SPIRE                         // a JWT-SVID
)

var authMethodNames = []string{"none", "unix", "certificate", "basic", "jwt", "oidc", "spire"}

// String implements fmt.Stringer.
func (m AuthMethod) String() string { return enumName(authMethodNames, int(m)) }

// Role determines what a caller may do. A higher role may do everything that a lower role may.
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
func (r Role) String() string { return enumName(roleNames, int(r)) }

// ParseRole returns the role with the given name.
func ParseRole(name string) (Role, error) {
	at := slices.Index(roleNames, name)
	if at < 0 {
		return NoRole, fmt.Errorf("role %.64q: accepted are none, reader, operator and admin", name)
	}
	return Role(at), nil
}

func enumName(names []string, at int) string {
	if at >= len(names) {
		return fmt.Sprintf("unknown(%d)", at)
	}
	return names[at]
}

// Caller identifies who makes a call.
type Caller struct {
	// Name is the authenticated name, of at most MaxNameBytes: a user, a token's subject, a SPIFFE id,
	// or a name from a certificate. It is empty if AuthMethod is None.
	Name       string
	AuthMethod AuthMethod
	// Address is where the call came from, of at most MaxAddressBytes.
	Address string
	// Role is what the caller may do. It is NoRole until the listener has looked the caller up in its grants.
	Role Role
	// IssuedRole is the role for which the caller's certificate was issued, or NoRole if that names none.
	// It counts on a listener that lists no roles.
	IssuedRole Role
	// Local is true if the call came through a Unix socket, or from loopback to a listener that is
	// bound to loopback.
	Local bool

	// Names are all authenticated names, including Name: a certificate may have several. Names and
	// Claims only determine the role, and are not forwarded to other replicas.
	Names []string
	// Claims maps the claims of the caller's token to their values. Nested claims have dotted paths as keys.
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
