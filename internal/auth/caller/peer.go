package caller

import (
	"context"
	"crypto/x509"
	"slices"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
)

// localUser is the name by which a grant matches every caller on a Unix socket.
const localUser = "local user"

// FromPeer returns the caller at the other end of a call's connection: the subject of a client
// certificate, a local user on a Unix socket, or an unauthenticated client with only an address. The
// listener sets Role and Local.
//
// A certificate counts only if TLS itself has verified it against the listener's CAs. Code that
// verifies certificates in another way must put a Caller into the context.
func FromPeer(ctx context.Context) Caller {
	from, ok := peer.FromContext(ctx)
	if !ok || from.Addr == nil {
		return Caller{}
	}
	if from.Addr.Network() == "unix" {
		c := Caller{Name: localUser, AuthMethod: Unix, Names: []string{localUser}}
		if socket, ok := from.LocalAddr.(userAddr); ok {
			c.Name += " " + socket.user()
		}
		if from.LocalAddr != nil { // use the listener's path, since the client's socket has no name
			c.Address = from.LocalAddr.String()
		}
		return c
	}
	c := Caller{Address: from.Addr.String()}
	if secured, ok := from.AuthInfo.(credentials.TLSInfo); ok && len(secured.State.VerifiedChains) > 0 {
		c.Names = certificateNames(secured.State.VerifiedChains[0][0])
		c.Name, c.AuthMethod, c.IssuedRole = c.Names[0], Certificate, issuedRole(secured.State.VerifiedChains[0][0])
	}
	return c
}

// RoleUnit returns the organizational unit by which a certificate says that it was issued for a role.
func RoleUnit(role Role) string { return "slim-cp:" + role.String() }

// issuedRole returns the lowest role that a certificate names, or NoRole.
func issuedRole(certificate *x509.Certificate) Role {
	for _, role := range []Role{Reader, Operator} {
		if slices.Contains(certificate.Subject.OrganizationalUnit, RoleUnit(role)) {
			return role
		}
	}
	return NoRole
}

// certificateNames returns the URIs, DNS names, mail addresses and common name of a certificate. If
// there are none, it returns a name made from the serial number.
func certificateNames(certificate *x509.Certificate) []string {
	var names []string
	for _, uri := range certificate.URIs {
		names = append(names, uri.String())
	}
	names = slices.Concat(names, certificate.DNSNames, certificate.EmailAddresses, []string{certificate.Subject.CommonName})
	names = slices.DeleteFunc(names, func(name string) bool { return name == "" || len(name) > MaxNameBytes })
	if len(names) == 0 {
		return []string{"certificate " + certificate.SerialNumber.Text(16)}
	}
	return names
}
