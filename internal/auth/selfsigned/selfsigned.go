package selfsigned

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/slim-cp/slim-cp/internal/files/durable"
)

// AuthorityFile is the file name of the CA's certificate. It is written last, so a directory that has
// it is complete.
const AuthorityFile = "ca.pem"

// Leaf describes a certificate, whose files are NAME.pem and NAME.key. It is valid for its name, for
// localhost and the loopback addresses, and for the addresses in IPs.
type Leaf struct {
	Name    string
	IPs     []net.IP
	Usages  []x509.ExtKeyUsage
	KeyMode fs.FileMode
}

// Write creates a CA and the leaf certificates in a directory, unless they already exist. The
// certificate files get the given mode. The CA's key is never stored, so nobody can issue another
// certificate. All certificates are valid at any time, since nothing renews them and a clock may be
// wrong.
func Write(dir, authorityName string, mode fs.FileMode, leaves ...Leaf) error {
	if _, err := os.Stat(filepath.Join(dir, AuthorityFile)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	write := func(name, kind string, content []byte, mode fs.FileMode) error {
		return durable.Replace(filepath.Join(dir, name), func(file *os.File) error {
			return errors.Join(pem.Encode(file, &pem.Block{Type: kind, Bytes: content}), file.Chmod(mode))
		})
	}
	authority := template(authorityName, x509.KeyUsageCertSign)
	authority.IsCA = true
	signer, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	for _, leaf := range leaves {
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			return err
		}
		wanted := template(leaf.Name, x509.KeyUsageDigitalSignature)
		wanted.ExtKeyUsage, wanted.DNSNames = leaf.Usages, []string{leaf.Name, "localhost"}
		wanted.IPAddresses = append([]net.IP{net.IPv4(127, 0, 0, 1), net.IPv6loopback}, leaf.IPs...)
		certificate, signErr := x509.CreateCertificate(rand.Reader, wanted, authority, &key.PublicKey, signer)
		private, keyErr := x509.MarshalPKCS8PrivateKey(key)
		if err := errors.Join(signErr, keyErr, write(leaf.Name+".key", "PRIVATE KEY", private, leaf.KeyMode), write(leaf.Name+".pem", "CERTIFICATE", certificate, mode)); err != nil {
			return err
		}
	}
	certificate, err := x509.CreateCertificate(rand.Reader, authority, authority, &signer.PublicKey, signer)
	if err != nil {
		return err
	}
	return write(AuthorityFile, "CERTIFICATE", certificate, mode)
}

func template(name string, usage x509.KeyUsage) *x509.Certificate {
	return &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, BasicConstraintsValid: true, KeyUsage: usage,
		NotBefore: time.Unix(0, 0), NotAfter: time.Date(9999, time.December, 31, 23, 59, 59, 0, time.UTC),
	}
}
