package auth

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/internal/input"
)

// usages are what a certificate may be needed for, by the names that openssl gives them.
var usages = map[x509.ExtKeyUsage]string{x509.ExtKeyUsageServerAuth: "serverAuth", x509.ExtKeyUsageClientAuth: "clientAuth"}

// judge says why the other side of a connection would not accept the credentials, nil if it
// would. It also returns the certificate of their chain that expires first. Other replicas are
// taken to trust the authorities that this one does; those of clients are not known here.
func (s *Security) judge(c *credentials, now time.Time) (first *x509.Certificate, err error) {
	path, needed := pathOf(c.chain), []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	options := x509.VerifyOptions{Roots: input.Pool(path[len(path)-1:]), Intermediates: input.Pool(c.chain[1:]), CurrentTime: now}
	if s.mutual {
		options.Roots, needed = c.server.ClientCAs, append(needed, x509.ExtKeyUsageClientAuth)
		if c.client.VerifyConnection == nil { // SPIFFE ids take the place of names.
			options.DNSName = s.host
		}
	}
	first = firstToExpire(path)
	for _, usage := range needed {
		options.KeyUsages = []x509.ExtKeyUsage{usage}
		chains, err := c.leaf.Verify(options)
		if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.IncompatibleUsage {
			err = fmt.Errorf("its extended key usage lacks %s", usages[usage])
		}
		if err != nil {
			return first, s.unacceptable(err)
		}
		first = firstToExpire(slices.MaxFunc(chains, func(a, b []*x509.Certificate) int { return byExpiry(firstToExpire(a), firstToExpire(b)) }))
	}
	if s.mutual && c.client.VerifyConnection != nil {
		err = c.client.VerifyConnection(tls.ConnectionState{PeerCertificates: c.chain})
	}
	if named := s.named.Load(); err == nil && named != nil {
		err = (*named)(c.leaf)
	}
	if err != nil {
		return first, s.unacceptable(err)
	}
	return first, nil
}

func (s *Security) unacceptable(cause error) error {
	who := "clients"
	if s.mutual {
		who = "other replicas"
	}
	// The library's message has the present time in it, which would make it news at every reading.
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](cause); ok && invalid.Reason == x509.Expired {
		cause = fmt.Errorf("%q is valid from %s to %s", invalid.Cert.Subject, invalid.Cert.NotBefore.Format(time.RFC3339), invalid.Cert.NotAfter.Format(time.RFC3339))
	}
	return fmt.Errorf("%s.source: %s would not accept the certificate: %w", s.key, who, cause)
}

// pathOf returns a leaf and the intermediates above it. Clients have their own copy of a root,
// and pass over certificates that lead nowhere.
func pathOf(chain []*x509.Certificate) []*x509.Certificate {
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

// VouchesFor reports whether the authorities in use would accept a client that shows a chain.
func (s *Security) VouchesFor(chain []*x509.Certificate, now time.Time) bool {
	current := s.current.Load()
	if current == nil {
		return true // The listener is closed, which is said elsewhere.
	}
	_, err := chain[0].Verify(x509.VerifyOptions{
		Roots: current.server.ClientCAs, Intermediates: input.Pool(chain[1:]), CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
	return err == nil
}
