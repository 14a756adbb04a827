package login

import (
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4"

	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/internal/files/input"
)

const (
	// minSecretBytes is the minimum length of an HMAC secret, the size of a SHA-256 hash.
	minSecretBytes = 32
	// hmacBlockBytes is the smallest block size among the hashes that sign tokens.
	hmacBlockBytes = 64
	// forEncryption is the JWK "use" value of an encryption key, which must not verify tokens.
	forEncryption = "enc"
)

var (
	errNoKey       = errors.New("no public key in PEM form")
	errNoSet       = errors.New(`no list "keys" in it`)
	errShortSecret = fmt.Errorf("a secret of less than %d bytes", minSecretBytes)
)

// keySet has the keys from a file or an issuer. It may be empty.
type keySet struct {
	keys []jose.JSONWebKey
	// skipped lists the keys that could not be read, with the reasons. It is empty if all were read.
	skipped string
}

// recordSkipped records an unreadable key. Only the first few are kept, which is enough for a log line.
func (s *keySet) recordSkipped(number int, why error) {
	if len(s.skipped) < 500 {
		s.skipped = strings.TrimPrefix(fmt.Sprintf("%s; key %d: %.200s", s.skipped, number, why), "; ")
	}
}

func parseKeys(content []byte, settings config.JWTKey) (keySet, error) {
	text, err := input.DecodeCredential(content)
	switch {
	case err != nil:
		return keySet{}, err
	case settings.Format == "jwks":
		return parseJWKS(text)
	case settings.Format == "jwk":
		key, err := parseJWK(text)
		return keySet{keys: []jose.JSONWebKey{key}}, err
	case strings.HasPrefix(settings.Algorithm, "HS"):
		return parseSecret(content)
	}
	return parsePEM(content)
}

// parseSecret returns an HMAC secret in each form in which a signer may have read it, such as with and
// without a final newline.
func parseSecret(content []byte) (keySet, error) {
	if len(content) < minSecretBytes {
		return keySet{}, errShortSecret
	}
	var set keySet
	for _, form := range input.SecretVariants(content, minSecretBytes) {
		set.keys = append(set.keys, jose.JSONWebKey{Key: padSecret(form)})
	}
	return set, nil
}

// padSecret pads a secret with zeros, as HMAC does anyway. go-jose requires 48 bytes for HS384 and 64
// for HS512, while nodes sign with a secret of any length.
func padSecret(secret []byte) []byte {
	return slices.Concat(secret, make([]byte, max(0, hmacBlockBytes-len(secret))))
}

// parsePEM returns the public keys of all PEM blocks. It omits the key of a CA that signed an earlier
// certificate in the file, since that CA only completes the chain.
func parsePEM(content []byte) (keySet, error) {
	var set keySet
	var certificates []*x509.Certificate
	blocks, err := input.ParsePEM(content)
	if err != nil {
		return set, err
	}
	for i, block := range blocks {
		if certificate, err := x509.ParseCertificate(block.Bytes); err == nil {
			if !slices.ContainsFunc(certificates, func(c *x509.Certificate) bool { return c.CheckSignatureFrom(certificate) == nil }) {
				set.keys = append(set.keys, jose.JSONWebKey{Key: certificate.PublicKey})
			}
			certificates = append(certificates, certificate)
		} else if key, err := x509.ParsePKCS1PublicKey(block.Bytes); err == nil {
			set.keys = append(set.keys, jose.JSONWebKey{Key: key})
		} else if key, err := x509.ParsePKIXPublicKey(block.Bytes); err == nil {
			set.keys = append(set.keys, jose.JSONWebKey{Key: key})
		} else {
			set.recordSkipped(i+1, fmt.Errorf("a block %.40q that is no public key of a known type", block.Type))
		}
	}
	if len(set.keys) == 0 {
		return set, fmt.Errorf("%w%s", errNoKey, strings.TrimSuffix(": "+set.skipped, ": "))
	}
	return set, nil
}

// parseJWKS parses a JSON Web Key Set, and skips the keys that it cannot read (RFC 7517, section 5).
func parseJWKS(content []byte) (keySet, error) {
	var document struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if err := json.Unmarshal(content, &document); err != nil {
		return keySet{}, err
	}
	if document.Keys == nil {
		return keySet{}, errNoSet
	}
	var set keySet
	for i, text := range document.Keys {
		if key, err := parseJWK(text); err != nil {
			set.recordSkipped(i+1, err)
		} else {
			set.keys = append(set.keys, key)
		}
	}
	return set, nil
}

func parseJWK(content []byte) (key jose.JSONWebKey, err error) {
	var members map[string]any
	if err := json.Unmarshal(content, &members); err != nil {
		return key, err
	}
	// Drop the JWK members that the public key does not need: go-jose would reject the key for an error
	// in any of them.
	for _, unused := range []string{"x5c", "x5t", "x5t#S256", "x5u", "d", "p", "q", "dp", "dq", "qi"} {
		delete(members, unused)
	}
	for _, name := range []string{"n", "e", "x", "y", "k"} {
		if text, ok := members[name].(string); ok {
			members[name] = strings.TrimRight(text, "=")
		}
	}
	if content, err = json.Marshal(members); err == nil {
		err = key.UnmarshalJSON(content)
	}
	if secret, ok := key.Key.([]byte); ok && len(secret) >= minSecretBytes {
		key.Key = padSecret(secret)
	}
	operations, _ := members["key_ops"].([]any)
	if len(operations) > 0 && !slices.Contains(operations, "verify") && !slices.Contains(operations, "sign") ||
		strings.HasPrefix(key.Algorithm, "RSA") || strings.HasPrefix(key.Algorithm, "ECDH") {
		key.Use = forEncryption
	}
	return key, err
}
