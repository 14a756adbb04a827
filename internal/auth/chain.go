package auth

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/internal/files/input"
)

// keyUsageNames maps the extended key usages that a certificate may need to their names in openssl.
var keyUsageNames = map[x509.ExtKeyUsage]string{x509.ExtKeyUsageServerAuth: "serverAuth", x509.ExtKeyUsageClientAuth: "clientAuth"}

// validateChain returns an error if the other side of a connection would reject the credentials. It
// also returns the certificate of their chain that expires first. For other replicas, it assumes that
// they trust the same CAs as this replica. For clients, whose CAs are unknown, it can check only the
// chain itself.
func (s *Security) validateChain(c *credentials, now time.Time) (first *x509.Certificate, err error) {
	path, needed := issuerPath(c.chain), []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	options := x509.VerifyOptions{Roots: input.Pool(path[len(path)-1:]), Intermediates: input.Pool(c.chain[1:]), CurrentTime: now}
	if s.betweenReplicas {
		options.Roots, needed = c.server.ClientCAs, append(needed, x509.ExtKeyUsageClientAuth)
		if c.client.VerifyConnection == nil { // With SPIRE, SPIFFE ids are verified instead of the host name.
			options.DNSName = s.advertisedHost
		}
	}
	first = firstToExpire(path)
	for _, usage := range needed {
		options.KeyUsages = []x509.ExtKeyUsage{usage}
		chains, err := c.leaf.Verify(options)
		if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.IncompatibleUsage {
			err = fmt.Errorf("its extended key usage lacks %s", keyUsageNames[usage])
		}
		if err != nil {
			return first, s.rejectionError(err)
		}
		first = firstToExpire(slices.MaxFunc(chains, func(a, b []*x509.Certificate) int { return byExpiry(firstToExpire(a), firstToExpire(b)) }))
	}
	if s.betweenReplicas && c.client.VerifyConnection != nil {
		err = c.client.VerifyConnection(tls.ConnectionState{PeerCertificates: c.chain})
	}
	if named := s.checkName.Load(); err == nil && named != nil {
		err = (*named)(c.leaf)
	}
	if err != nil {
		return first, s.rejectionError(err)
	}
	return first, nil
}

func (s *Security) rejectionError(cause error) error {
	who := "clients"
	if s.betweenReplicas {
		who = "other replicas"
	}
	// Reword the x509 error about expiry: it contains the current time, so it would look like a new
	// error at every refresh.
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](cause); ok && invalid.Reason == x509.Expired {
		cause = fmt.Errorf("%q is valid from %s to %s", invalid.Cert.Subject, invalid.Cert.NotBefore.Format(time.RFC3339), invalid.Cert.NotAfter.Format(time.RFC3339))
	}
	return fmt.Errorf("%s.source: %s would not accept the certificate: %w", s.configKey, who, cause)
}

// issuerPath returns the leaf of a chain and the intermediate CAs above it. It omits the root, of which
// clients have their own copy, and unrelated certificates, which clients ignore.
func issuerPath(chain []*x509.Certificate) []*x509.Certificate {
	path := []*x509.Certificate{chain[0]}
	for {
		issuers := slices.DeleteFunc(slices.Clone(chain), func(c *x509.Certificate) bool {
			return slices.Contains(path, c) || !bytes.Equal(c.RawSubject, path[len(path)-1].RawIssuer) || bytes.Equal(c.RawSubject, c.RawIssuer)
		})
		if len(issuers) == 0 {
			return path
		}
		path = append(path, slices.MaxFunc(issuers, byExpiry))
	}
}

func byExpiry(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }

func firstToExpire(chain []*x509.Certificate) *x509.Certificate {
	return slices.MinFunc(chain, byExpiry)
}

// VouchesFor reports whether the current client CAs would accept a client that presents the chain.
func (s *Security) VouchesFor(chain []*x509.Certificate, now time.Time) bool {
	current := s.current.Load()
	if current == nil {
		return true // This listener has no valid certificate and so accepts nobody, which is reported elsewhere.
	}
	_, err := chain[0].Verify(x509.VerifyOptions{
		Roots: current.server.ClientCAs, Intermediates: input.Pool(chain[1:]), CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
	return err == nil
}
