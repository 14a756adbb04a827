package linkkey

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"strings"
	"time"
)

const maxHostBytes = 253

var hostName = regexp.MustCompile(`^[a-z0-9_]([a-z0-9_-]{0,61}[a-z0-9_])?(\.[a-z0-9_]([a-z0-9_-]{0,61}[a-z0-9_])?)*$`)

// CertificateHost returns the host of an external endpoint, normalized for use in a certificate. It
// returns false if no certificate can contain that host.
func CertificateHost(endpoint string) (string, bool) {
	if _, rest, ok := strings.Cut(endpoint, "://"); ok {
		endpoint = rest
	}
	parsed, err := url.Parse("//" + endpoint)
	if err != nil {
		return "", false
	}
	host := strings.TrimSuffix(strings.ToLower(parsed.Hostname()), ".")
	if address, err := netip.ParseAddr(host); err == nil {
		return address.Unmap().WithZone("").String(), true
	}
	return host, len(host) <= maxHostBytes && hostName.MatchString(host)
}

// Certificate returns the self-signed certificate of a site. The host is empty if the site only dials.
func (k *Key) Certificate(host string) (tls.Certificate, error) {
	leaf := template(k.public)
	if address := net.ParseIP(host); address != nil {
		leaf.IPAddresses = []net.IP{address}
	} else if host != "" {
		leaf.DNSNames = []string{host}
	}
	der, err := x509.CreateCertificate(rand.Reader, leaf, leaf, &k.private.PublicKey, k.private)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("make the certificate for links: %w", err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: k.private}, nil
}

// Anchor returns a trust anchor: a CA certificate, in DER, that makes a node trust a neighbour's public
// key for the given hosts only. It has the subject and the key of the neighbour's self-signed
// certificate, which therefore verifies as issued by it. Nodes do not check the signature of a
// configured CA, so this site's key signs it.
func (k *Key) Anchor(public []byte, hosts []string) ([]byte, error) {
	key, err := ecdsa.ParseUncompressedPublicKey(elliptic.P256(), public)
	if err != nil {
		return nil, fmt.Errorf("read the public key: %w", err)
	}
	anchor := template(public)
	anchor.IsCA = true
	// X.509 name constraints leave a type of name unrestricted if they list none of that type. So
	// always permit one DNS name and one IP address that nobody can dial.
	for _, host := range append([]string{"invalid", "255.255.255.255"}, hosts...) {
		if address, err := netip.ParseAddr(host); err == nil {
			exactly := net.CIDRMask(address.BitLen(), address.BitLen())
			anchor.PermittedIPRanges = append(anchor.PermittedIPRanges, &net.IPNet{IP: address.AsSlice(), Mask: exactly})
		} else if hostName.MatchString(host) {
			anchor.PermittedDNSDomains = append(anchor.PermittedDNSDomains, host)
		}
	}
	return x509.CreateCertificate(rand.Reader, anchor, anchor, key, k.private)
}

// IsAnchor reports whether a certificate was created by Key.Anchor.
func IsAnchor(certificate *x509.Certificate) bool {
	return certificate.IsCA && certificate.Subject.CommonName == subject(PublicKeyOf(certificate))
}

// subject returns a certificate's common name, the hash of its key. It does not name the group, since
// any unauthenticated client can see a hub's certificate.
func subject(public []byte) string { return fmt.Sprintf("%x", sha256.Sum256(public)) }

func template(public []byte) *x509.Certificate {
	return &x509.Certificate{
		Subject: pkix.Name{CommonName: subject(public)}, BasicConstraintsValid: true,
		NotBefore: time.Unix(0, 0), NotAfter: time.Date(9999, time.December, 31, 23, 59, 59, 0, time.UTC),
	}
}
