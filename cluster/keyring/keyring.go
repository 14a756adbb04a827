package keyring

import (
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/crypto/chacha20poly1305"

	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// ErrNoKey is wrapped by errors about a secret that this replica cannot encrypt or decrypt.
var ErrNoKey = errors.New("encryption key is missing")

// Keyring holds a replica's keys, the preferred one first. The zero value has none, and
// leaves secrets in plaintext. Any goroutine may use it.
type Keyring struct {
	keys      []key
	replicaID func() string
	// isUploading reports whether the replica uploads its state. It may be nil.
	isUploading func() bool
}

type key struct {
	id       string
	aead     cipher.AEAD
	nonceKey []byte // HMAC key from which nonces are derived
}

// New returns a keyring with the given keys, the preferred one first. replica returns the id of the
// local replica.
func New(replica func() string, keys ...[]byte) Keyring {
	k := Keyring{replicaID: replica}
	for _, material := range keys {
		aead, _ := chacha20poly1305.NewX(deriveHMAC(material, "encryption")) // cannot fail: the derived key has the right length
		k.keys = append(k.keys, key{id: hex.EncodeToString(deriveHMAC(material, "id")[:8]), aead: aead, nonceKey: deriveHMAC(material, "nonces")})
	}
	return k
}

// WithUploads returns a copy that refuses a first secret in plaintext while isUploading is true.
func (k Keyring) WithUploads(isUploading func() bool) Keyring {
	k.isUploading = isUploading
	return k
}

func deriveHMAC(key []byte, from ...string) []byte {
	mac := hmac.New(sha256.New, key)
	fmt.Fprintf(mac, "slim-cp %x", from)
	return mac.Sum(nil)
}

// IDs returns the ids of the keys. They reveal nothing about the keys.
func (k Keyring) IDs() []string {
	var ids []string
	for _, key := range k.keys {
		ids = append(ids, key.id)
	}
	return ids
}

// encrypt encrypts a secret, with its group as associated data. The nonce is derived from both, so a
// request that is retried at any replica gives the same command (protocol X1). That reveals only
// whether a group got the same secret twice.
func (k key) encrypt(group string, value []byte) *slimcppb.GroupSecret {
	nonce := slices.Clip(deriveHMAC(k.nonceKey, group, string(value))[:chacha20poly1305.NonceSizeX])
	return &slimcppb.GroupSecret{Group: group, KeyId: k.id, Secret: k.aead.Seal(nonce, nonce, value, []byte(group))}
}

// keyOf returns the key with the given id, which a group's secret needs, or ErrNoKey.
func (k Keyring) keyOf(group, id string) (key, error) {
	at := slices.IndexFunc(k.keys, func(key key) bool { return key.id == id })
	if at < 0 {
		return key{}, fmt.Errorf("%w: the secret of group %q needs key %.32q; add it to encryption.keys and restart the replica", ErrNoKey, group, id)
	}
	return k.keys[at], nil
}

// Decrypt returns the value of a stored secret, which may be in plaintext.
func (k Keyring) Decrypt(secret *slimcppb.GroupSecret) ([]byte, error) {
	group, stored := secret.GetGroup(), secret.GetSecret()
	if secret.GetKeyId() == "" {
		return stored, nil
	}
	key, err := k.keyOf(group, secret.GetKeyId())
	if err != nil {
		return nil, err
	}
	if n := chacha20poly1305.NonceSizeX; len(stored) >= n {
		if value, err := key.aead.Open(nil, stored[:n], stored[n:], []byte(group)); err == nil {
			return value, nil
		}
	}
	return nil, fmt.Errorf("the encrypted secret of group %q is damaged", group)
}
