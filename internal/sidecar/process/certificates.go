package process

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/slim-cp/slim-cp/cluster/durable"
	"github.com/slim-cp/slim-cp/internal/input"
)

// authorityFile is written last, so a directory that has it is complete.
const authorityFile = "ca.pem"

// Prepare makes the certificates of a sidecar and its node, unless a directory has them. With them
// the node can start first.
func Prepare(dir string, listen net.IP) error {
	if _, err := os.Stat(filepath.Join(dir, authorityFile)); errors.Is(err, fs.ErrNotExist) {
		return makeFiles(dir, listen)
	}
	return nil
}

// loadOrMake returns the TLS settings of the listener, which admit only the node's certificate.
func loadOrMake(ctx context.Context, dir string, listen net.IP) (*tls.Config, error) {
	if err := Prepare(dir, listen); err != nil {
		return nil, err
	}
	config, err := load(ctx, dir, listen)
	if err != nil {
		return nil, fmt.Errorf("%w; to get new certificates, remove %s and restart the sidecar and its node", err, filepath.Join(dir, authorityFile))
	}
	return config, nil
}

func load(ctx context.Context, dir string, listen net.IP) (*tls.Config, error) {
	authorities, err := input.ReadCertificates(ctx, filepath.Join(dir, authorityFile))
	if err != nil {
		return nil, err
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: input.Pool(authorities)}
	for _, name := range []string{"node", "sidecar"} {
		path := filepath.Join(dir, name)
		pair, err := input.ReadKeyPair(ctx, path+".pem", path+".key")
		if err != nil {
			return nil, err
		}
		if info, err := os.Stat(path + ".key"); err == nil && info.Mode()&0o007 != 0 {
			return nil, fmt.Errorf("every user can read %s.key", path)
		}
		check := x509.VerifyOptions{Roots: config.ClientCAs, DNSName: listen.String(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
		if _, err := pair.Leaf.Verify(check); err != nil {
			return nil, fmt.Errorf("%s.pem: %w", path, err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}

// makeFiles makes an authority and two certificates. The authority's key is never stored, so nobody
// can make a third. They are valid at any time: nothing renews them, and a clock may be wrong.
func makeFiles(dir string, listen net.IP) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	info, err := os.Stat(dir)
	if err != nil {
		return err
	}
	// A directory that is set up for a group is shared with a node of another user.
	nodeMode := fs.FileMode(0o600)
	if info.Mode()&0o055 == 0o050 || info.Mode()&fs.ModeSetgid != 0 {
		nodeMode = 0o640
	}
	template := func(name string) *x509.Certificate {
		return &x509.Certificate{
			Subject: pkix.Name{CommonName: "slim-cp " + name}, BasicConstraintsValid: true,
			NotBefore: time.Unix(0, 0), NotAfter: time.Date(9999, time.December, 31, 23, 59, 59, 0, time.UTC),
		}
	}
	authority := template("sidecar authority")
	authority.IsCA, authority.KeyUsage = true, x509.KeyUsageCertSign
	signer, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	issue := func(name string, usage x509.ExtKeyUsage, mode fs.FileMode) error {
		leaf := template(name)
		leaf.KeyUsage, leaf.ExtKeyUsage = x509.KeyUsageDigitalSignature, []x509.ExtKeyUsage{usage}
		leaf.DNSNames, leaf.IPAddresses = []string{"localhost"}, []net.IP{listen, net.IPv4(127, 0, 0, 1), net.IPv6loopback}
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			return err
		}
		certificate, signErr := x509.CreateCertificate(rand.Reader, leaf, authority, &key.PublicKey, signer)
		private, keyErr := x509.MarshalPKCS8PrivateKey(key)
		path := filepath.Join(dir, name)
		return errors.Join(signErr, keyErr, write(path+".key", "PRIVATE KEY", private, mode), write(path+".pem", "CERTIFICATE", certificate, nodeMode))
	}
	certificate, err := x509.CreateCertificate(rand.Reader, authority, authority, &signer.PublicKey, signer)
	if err := errors.Join(err, issue("node", x509.ExtKeyUsageClientAuth, nodeMode), issue("sidecar", x509.ExtKeyUsageServerAuth, 0o600)); err != nil {
		return err
	}
	return write(filepath.Join(dir, authorityFile), "CERTIFICATE", certificate, nodeMode)
}

// write replaces a file by one PEM block, whole or not at all.
func write(path, kind string, content []byte, mode fs.FileMode) error {
	return durable.Replace(path, func(file *os.File) error {
		return errors.Join(pem.Encode(file, &pem.Block{Type: kind, Bytes: content}), file.Chmod(mode))
	})
}
