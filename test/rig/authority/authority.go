package authority

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// Authority issues certificates for 127.0.0.1, valid for an hour, as files in a
// folder that goes with the test.
type Authority struct {
	folder      string
	certificate *x509.Certificate
	key         *ecdsa.PrivateKey
}

// New makes an authority.
func New(tb testing.TB) *Authority {
	tb.Helper()
	a := &Authority{folder: tb.TempDir(), key: newKey(tb)}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "authority"},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &a.key.PublicKey, a.key)
	if err != nil {
		tb.Fatal(err)
	}
	if a.certificate, err = x509.ParseCertificate(der); err != nil {
		tb.Fatal(err)
	}
	a.write(tb, "ca.pem", "CERTIFICATE", der)
	return a
}

func newKey(tb testing.TB) *ecdsa.PrivateKey {
	tb.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		tb.Fatal(err)
	}
	return key
}

// Path returns where a file of the authority is: ca.pem, and NAME.pem and NAME.key
// of what was issued.
func (a *Authority) Path(file string) string { return filepath.Join(a.folder, file) }

// CA returns the path of the authority's own certificate.
func (a *Authority) CA() string { return a.Path("ca.pem") }

// Trust returns the settings of a client that trusts the authority.
func (a *Authority) Trust() *tls.Config {
	roots := x509.NewCertPool()
	roots.AddCert(a.certificate)
	return &tls.Config{RootCAs: roots}
}

// Issue writes a certificate and its key, and returns them as the source in a
// configuration file. The certificate holds the DNS names, too.
func (a *Authority) Issue(tb testing.TB, name string, dnsNames ...string) string {
	tb.Helper()
	return a.IssueUntil(tb, time.Now().Add(time.Hour), name, dnsNames...)
}

// IssueFiles is Issue for a caller that needs the paths of the certificate and its key.
func (a *Authority) IssueFiles(tb testing.TB, name string) (certificate, key string) {
	tb.Helper()
	a.Issue(tb, name)
	return a.Path(name + ".pem"), a.Path(name + ".key")
}

// IssueUntil is Issue for a certificate that is valid until a certain time.
func (a *Authority) IssueUntil(tb testing.TB, until time.Time, name string, dnsNames ...string) string {
	tb.Helper()
	return a.IssueWith(tb, name, func(c *x509.Certificate) { c.NotAfter, c.DNSNames = until, dnsNames })
}

// Client returns the settings of a client that trusts the authority and always shows a
// certificate that it has issued, whatever the server asks for.
func (a *Authority) Client(tb testing.TB, name string) *tls.Config {
	tb.Helper()
	pair, err := tls.LoadX509KeyPair(a.Path(name+".pem"), a.Path(name+".key"))
	if err != nil {
		tb.Fatal(err)
	}
	client := a.Trust()
	client.NextProtos = []string{"h2"}
	client.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
	return client
}

// IssueWith is Issue for a certificate that a test changes before it is signed.
func (a *Authority) IssueWith(tb testing.TB, name string, change func(*x509.Certificate)) string {
	tb.Helper()
	key := newKey(tb)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: name},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	change(template)
	der, err := x509.CreateCertificate(rand.Reader, template, a.certificate, &key.PublicKey, a.key)
	if err != nil {
		tb.Fatal(err)
	}
	a.write(tb, name+".pem", "CERTIFICATE", der)
	if der, err = x509.MarshalECPrivateKey(key); err != nil {
		tb.Fatal(err)
	}
	a.write(tb, name+".key", "EC PRIVATE KEY", der)
	return fmt.Sprintf("{type: file, cert: %q, key: %q}", a.Path(name+".pem"), a.Path(name+".key"))
}

func (a *Authority) write(tb testing.TB, name, kind string, der []byte) {
	tb.Helper()
	if err := os.WriteFile(a.Path(name), pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600); err != nil {
		tb.Fatal(err)
	}
}
