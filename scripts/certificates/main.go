// Command certificates writes the certificates of "make demo" and "make up" into a
// folder, so that they need no openssl: an authority (ca.pem), and a certificate for
// 127.0.0.1 that serves as server and as client (replica.pem, replica.key).
package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"log"
	"net"
	"os"
	"path/filepath"
	"time"
)

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: certificates FOLDER")
	}
	if err := write(os.Args[1]); err != nil {
		log.Fatal(err)
	}
}

func write(folder string) error {
	authorityKey, authorityErr := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	replicaKey, replicaErr := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err := errors.Join(authorityErr, replicaErr); err != nil {
		return err
	}
	from, until := time.Now(), time.Now().Add(48*time.Hour)
	authority := &x509.Certificate{
		Subject: pkix.Name{CommonName: "slim-cp authority"}, NotBefore: from, NotAfter: until,
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	replica := &x509.Certificate{
		Subject: pkix.Name{CommonName: "slim-cp"}, NotBefore: from, NotAfter: until,
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	authorityDER, authorityErr := x509.CreateCertificate(rand.Reader, authority, authority, authorityKey.Public(), authorityKey)
	replicaDER, replicaErr := x509.CreateCertificate(rand.Reader, replica, authority, replicaKey.Public(), authorityKey)
	keyDER, keyErr := x509.MarshalPKCS8PrivateKey(replicaKey)
	if err := errors.Join(authorityErr, replicaErr, keyErr); err != nil {
		return err
	}
	save := func(name, kind string, der []byte) error {
		return os.WriteFile(filepath.Join(folder, name), pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600)
	}
	return errors.Join(
		save("ca.pem", "CERTIFICATE", authorityDER),
		save("replica.pem", "CERTIFICATE", replicaDER),
		save("replica.key", "PRIVATE KEY", keyDER),
	)
}
