package site

import (
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/internal/files/input"
)

// minRSABits is the smallest RSA key size that the nodes' TLS library accepts.
const minRSABits = 2048

// ValidateCertificate checks the certificate for the external endpoint as a dialling node will. A
// defect that every node refuses is an error. A problem that depends on the other sites' CAs is a
// warning.
func (s Site) ValidateCertificate(pair tls.Certificate, now time.Time) (warnings []string, err error) {
	leaf := pair.Leaf
	host, _, _ := net.SplitHostPort(s.External)
	if err := checkLeaf(leaf, host, now); err != nil {
		return nil, err
	}
	alone := x509.VerifyOptions{CurrentTime: now}
	if len(s.LinkAuthorities) > 0 {
		cas, err := x509.ParseCertificates(slices.Concat(s.LinkAuthorities...))
		if err != nil {
			return nil, fmt.Errorf("the CA for links: %w", err)
		}
		alone.Roots = input.Pool(cas)
	}
	remedy := fmt.Sprintf("give each site that dials it the certificate of the issuer %q with --link-ca-file, "+
		"or leave out --cert-file", leaf.Issuer)
	switch _, err := leaf.Verify(alone); {
	case now.Before(leaf.NotBefore):
		warnings = append(warnings, "the certificate is not valid before "+leaf.NotBefore.Format(time.RFC3339))
	case len(pair.Certificate) > 1:
		warnings = append(warnings, "a node sends only the first certificate of its file, and no intermediate CA: "+remedy)
	case err != nil:
		warnings = append(warnings, fmt.Sprintf("a site with the same CAs as this one cannot link to it (%v): %s", err, remedy))
	}
	return append(warnings,
		"the certificate expires on "+leaf.NotAfter.Format(time.DateOnly)+", and the node reads it only once: restart it after each renewal",
		"with --cert-file, anybody who reaches the external endpoint can connect, also an evicted site",
	), nil
}

func checkLeaf(leaf *x509.Certificate, host string, now time.Time) error {
	restricted := len(leaf.ExtKeyUsage)+len(leaf.UnknownExtKeyUsage) > 0
	switch key, isRSA := leaf.PublicKey.(*rsa.PublicKey); {
	case now.After(leaf.NotAfter):
		return fmt.Errorf("the certificate has expired at %s", leaf.NotAfter.Format(time.RFC3339))
	case leaf.IsCA:
		return errors.New("the certificate has CA:TRUE, and nodes refuse that of a server")
	case restricted && !slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageServerAuth):
		return errors.New("the certificate lacks the extended key usage serverAuth")
	case isRSA && key.N.BitLen() < minRSABits:
		return fmt.Errorf("the RSA key has %d bits, and nodes need %d", key.N.BitLen(), minRSABits)
	}
	return leaf.VerifyHostname(host)
}
