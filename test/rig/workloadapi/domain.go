package workloadapi

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"math/big"
	"net/url"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// Domain is a trust domain.
type Domain struct {
	tb        testing.TB
	name      string
	key       *ecdsa.PrivateKey // signs everything
	authority *x509.Certificate
}

// NewDomain returns a trust domain with keys of its own.
func NewDomain(tb testing.TB, name string) *Domain {
	tb.Helper()
	d := &Domain{tb: tb, name: name, key: newKey(tb)}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, URIs: []*url.URL{d.id("")},
		NotBefore: time.Now().Add(-time.Minute), NotAfter: time.Now().Add(24 * time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, d.key.Public(), d.key)
	if err == nil {
		d.authority, err = x509.ParseCertificate(der)
	}
	if err != nil {
		tb.Fatal(err)
	}
	return d
}

func newKey(tb testing.TB) *ecdsa.PrivateKey {
	tb.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		tb.Fatal(err)
	}
	return key
}

func (d *Domain) id(path string) *url.URL {
	return &url.URL{Scheme: "spiffe", Host: d.name, Path: path}
}

// SVID is an identity document, with its key.
type SVID struct {
	ID               string
	certificate, key []byte // DER
}

// SVID returns the document of a process for a time.
func (d *Domain) SVID(path string, lifetime time.Duration) SVID {
	d.tb.Helper()
	key := newKey(d.tb)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), URIs: []*url.URL{d.id(path)},
		NotBefore: time.Now().Add(-time.Minute), NotAfter: time.Now().Add(lifetime),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		BasicConstraintsValid: true,
	}
	certificate, err := x509.CreateCertificate(rand.Reader, template, d.authority, key.Public(), d.key)
	if err != nil {
		d.tb.Fatal(err)
	}
	encoded, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		d.tb.Fatal(err)
	}
	return SVID{ID: d.id(path).String(), certificate: certificate, key: encoded}
}

// TLS returns the settings of a client that has an SVID and believes servers of the domain.
func (d *Domain) TLS(svid SVID) *tls.Config {
	d.tb.Helper()
	key, err := x509.ParsePKCS8PrivateKey(svid.key)
	if err != nil {
		d.tb.Fatal(err)
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{{Certificate: [][]byte{svid.certificate}, PrivateKey: key}},
		InsecureSkipVerify: true, // it would look for the name of a host
		VerifyConnection: func(state tls.ConnectionState) error {
			return state.PeerCertificates[0].CheckSignatureFrom(d.authority)
		},
	}
}

// Token returns a JWT-SVID for a time.
func (d *Domain) Token(path string, lifetime time.Duration, audiences ...string) string {
	d.tb.Helper()
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: d.key}, (&jose.SignerOptions{}).WithHeader("kid", d.name))
	if err != nil {
		d.tb.Fatal(err)
	}
	text, err := jwt.Signed(signer).Claims(jwt.Claims{
		Subject: d.id(path).String(), Audience: audiences, Expiry: jwt.NewNumericDate(time.Now().Add(lifetime)),
	}).Serialize()
	if err != nil {
		d.tb.Fatal(err)
	}
	return text
}

// keys are those of tokens, as a JWKS document.
func (d *Domain) keys() []byte {
	document, err := json.Marshal(map[string][]any{"keys": {
		map[string]string{"kty": "future", "kid": "unknown", "use": "jwt-svid", "pub": "AA"}, // Readers must skip it.
		jose.JSONWebKey{Key: d.key.Public(), KeyID: d.name, Use: "jwt-svid"},
	}})
	if err != nil {
		d.tb.Error(err)
	}
	return document
}
