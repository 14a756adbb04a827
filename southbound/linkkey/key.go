package linkkey

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"

	"github.com/slim-cp/slim-cp/internal/files/input"
)

const (
	scalarBytes = 32
	// maxCandidates limits the attempts to derive a key. One candidate in 2^32 is not a valid P-256 key.
	maxCandidates = 8
)

// Key is the private key of a group.
type Key struct {
	private *ecdsa.PrivateKey
	public  []byte
}

// Derive returns the key of a group with a secret. Replicas and sidecars of all versions must agree on
// the result. It does not depend on the cluster's id, which a rebuild changes. Nor does it depend on how
// the secret was saved: the cluster may have it with a file's last newline, and the sidecar without.
func Derive(group string, secret []byte) (*Key, error) {
	secret = []byte(input.BareSecret(secret))
	for candidate := range maxCandidates {
		scalar, err := hkdf.Key(sha256.New, secret, nil, fmt.Sprintf("slim-cp link key 1/%d/%s", candidate, group), scalarBytes)
		if err != nil {
			return nil, fmt.Errorf("derive the link key: %w", err)
		}
		if private, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), scalar); err == nil {
			public, err := private.PublicKey.Bytes()
			return &Key{private: private, public: public}, err
		}
	}
	return nil, errors.New("derive the link key: no candidate is valid")
}

// Public returns the public key, as an uncompressed point of P-256.
func (k *Key) Public() []byte { return k.public }

// PublicKeyOf returns a certificate's public key in the format of Key.Public, or nil if it is not a P-256 key.
func PublicKeyOf(certificate *x509.Certificate) []byte {
	key, ok := certificate.PublicKey.(*ecdsa.PublicKey)
	if !ok || key.Curve != elliptic.P256() {
		return nil
	}
	public, _ := key.Bytes() // An invalid point gives nil.
	return public
}
