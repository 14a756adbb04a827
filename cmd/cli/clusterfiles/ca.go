package clusterfiles

import (
	"bytes"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"time"

	"github.com/slim-cp/slim-cp/internal/files/input"
)

const (
	day      = 24 * time.Hour
	caLife   = 3650 * day
	leafLife = 365 * day
	// backdating is how far NotBefore lies in the past, so that a machine whose clock is behind accepts
	// a new certificate.
	backdating = day
)

// ca is a certificate authority, stored in NAME.pem and NAME.key. While a CA is being replaced,
// NAME.pem has several certificates. All are trusted, and the certificate that matches the key signs.
type ca struct {
	name    string
	trusted []*x509.Certificate
}

// openCA reads the certificates of a CA. In a new directory that has neither of the CA's files, it
// creates the CA first. The key is read only when a certificate must be signed.
func (d *directory) openCA(ctx context.Context, name string) (ca, error) {
	if !d.generatedBefore && !d.has(name+".pem") && !d.has(name+".key") {
		certificate, key, err := newCertificate(&x509.Certificate{
			// The random suffix distinguishes a CA from its successor.
			Subject: pkix.Name{CommonName: "slim-cp " + name + " " + rand.Text()[:8]},
			IsCA:    true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign, NotAfter: time.Now().Add(caLife),
		}, nil, nil)
		if err != nil {
			return ca{}, err
		}
		d.pendingSources = append(d.pendingSources, file{name + ".key", key}, file{name + ".pem", encodePEM(certificate)})
	}
	content, err := d.read(ctx, name+".pem")
	if err != nil {
		return ca{}, fmt.Errorf("%w: put the CA's certificate back, or use another directory for a new cluster", err)
	}
	trusted, err := input.ParseCertificates(content)
	if err != nil {
		return ca{}, fmt.Errorf("%s: %w", d.path(name+".pem"), err)
	}
	return ca{name, trusted}, nil
}

// certificateFileIn returns a copy of the CA's certificates as a file in the given folder. The copy
// omits any private key that the original file may contain.
func (c ca) certificateFileIn(folder string) file {
	return file{folder + "/" + c.name + ".pem", encodePEM(c.trusted...)}
}

func (c ca) verify(leaf *x509.Certificate) error {
	for _, usage := range leaf.ExtKeyUsage {
		options := x509.VerifyOptions{Roots: input.Pool(c.trusted), KeyUsages: []x509.ExtKeyUsage{usage}}
		if _, err := leaf.Verify(options); err != nil {
			return err
		}
	}
	return nil
}

// signer returns the CA's key and the certificate that belongs to it.
func (d *directory) signer(ctx context.Context, c ca) (*x509.Certificate, crypto.PrivateKey, error) {
	key, err := d.read(ctx, c.name+".key")
	if err != nil {
		return nil, nil, fmt.Errorf("the CA's key is needed to sign a certificate: %w", err)
	}
	for _, certificate := range c.trusted {
		pair, mismatch := input.ParseKeyPair(encodePEM(certificate), key)
		if mismatch == nil {
			return certificate, pair.PrivateKey, nil
		}
		err = mismatch
	}
	return nil, nil, fmt.Errorf("%s.key is not the key of %[1]s.pem: %w", d.path(c.name), err)
}

// issue signs a certificate with a CA, and returns its chain and its new key in PEM.
func (d *directory) issue(ctx context.Context, c ca, template *x509.Certificate) (chain, key []byte, err error) {
	parent, parentKey, err := d.signer(ctx, c)
	if err != nil {
		return nil, nil, err
	}
	template.NotAfter = time.Now().Add(leafLife)
	if parent.NotAfter.Before(template.NotAfter) {
		template.NotAfter = parent.NotAfter
		d.warnf("%s.pem expires on %s, and its certificates with it: replace the CA",
			d.path(c.name), parent.NotAfter.Format(time.DateOnly))
	}
	certificate, key, err := newCertificate(template, parent, parentKey)
	if err == nil {
		err = c.verify(certificate) // The user's own CA may have expired, or be constrained.
	}
	if err != nil {
		return nil, nil, fmt.Errorf("%s.pem cannot sign for %s: %w", d.path(c.name), template.Subject.CommonName, err)
	}
	if bytes.Equal(parent.RawIssuer, parent.RawSubject) {
		return encodePEM(certificate), key, nil
	}
	return encodePEM(certificate, parent), key, nil
}

// newCertificate generates a key and a certificate for it, and returns the key in PEM. If parent is
// nil, the certificate is self-signed.
func newCertificate(template, parent *x509.Certificate, parentKey crypto.PrivateKey) (*x509.Certificate, []byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	if parent == nil {
		parent, parentKey = template, key
	}
	template.NotBefore, template.BasicConstraintsValid = time.Now().Add(-backdating), true
	signed, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), parentKey)
	if err != nil {
		return nil, nil, err
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, nil, err
	}
	certificate, err := x509.ParseCertificate(signed)
	return certificate, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}), err
}

func encodePEM(certificates ...*x509.Certificate) (text []byte) {
	for _, certificate := range certificates {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate.Raw})...)
	}
	return text
}
