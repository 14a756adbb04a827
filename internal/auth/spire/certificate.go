package spire

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"strings"

	"github.com/spiffe/go-spiffe/v2/bundle/x509bundle"
	"github.com/spiffe/go-spiffe/v2/svid/x509svid"
)

// Certificate returns the newest X.509-SVID of this process with the given SPIFFE id, or the agent's
// first SVID if id is empty. The SVID may have expired.
func (a *Agent) Certificate(id string) (tls.Certificate, error) {
	answer := a.x509Context.Load()
	if answer == nil {
		return tls.Certificate{}, a.unavailableError("X.509-SVID of this process")
	}
	for _, svid := range answer.SVIDs {
		if id == "" || svid.ID.String() == id {
			certificate := tls.Certificate{PrivateKey: svid.PrivateKey, Leaf: svid.Certificates[0]}
			for _, each := range svid.Certificates {
				certificate.Certificate = append(certificate.Certificate, each.Raw)
			}
			return certificate, nil
		}
	}
	return tls.Certificate{}, a.unavailableError("X.509-SVID " + id)
}

// Authorities verifies the X.509-SVIDs of a set of trust domains, each against its own domain's bundle.
type Authorities struct{ bundles *x509bundle.Set }

// Authorities returns the CAs of the given trust domains, or of this process's trust domain if none is
// given. Domains for which the agent has no bundle are omitted. It fails if that leaves no domain.
func (a *Agent) Authorities(trustDomains []string) (*Authorities, error) {
	domains, err := a.resolveTrustDomains(trustDomains)
	if err != nil {
		return nil, err
	}
	bundles := x509bundle.NewSet()
	if answer := a.x509Context.Load(); answer != nil {
		for _, domain := range domains {
			if bundle, ok := answer.Bundles.Get(domain); ok {
				bundles.Add(bundle)
			}
		}
	}
	if bundles.Len() == 0 {
		return nil, a.unavailableError("bundle of trust domain " + strings.Join(trustDomains, ", "))
	}
	return &Authorities{bundles}, nil
}

// Certificates returns the certificates of all authorities.
func (a *Authorities) Certificates() []*x509.Certificate {
	var certificates []*x509.Certificate
	for _, bundle := range a.bundles.Bundles() {
		certificates = append(certificates, bundle.X509Authorities()...)
	}
	return certificates
}

// Verify returns a function for tls.Config.VerifyConnection. The peer's SVID must be in one of the
// trust domains, be signed by that domain's own CAs, and have a SPIFFE id that accept allows. A nil
// accept allows any id.
func (a *Authorities) Verify(accept func(id string) bool) func(tls.ConnectionState) error {
	return func(state tls.ConnectionState) error {
		id, _, err := x509svid.Verify(state.PeerCertificates, a.bundles)
		if err != nil {
			return err
		}
		if accept != nil && !accept(id.String()) {
			return fmt.Errorf("%s is none of those expected here", id)
		}
		return nil
	}
}
