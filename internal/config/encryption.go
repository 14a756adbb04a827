package config

import (
	"encoding/base64"
	"strings"
)

const (
	encryptionKeyBytes = 32
	// maxEncryptionKeys limits the number of encryption keys. Several are allowed, since old backups
	// may need old keys.
	maxEncryptionKeys = 8

	acceptedEncryptionKeys = "a list of 1 to 8 keys"
)

// encryptionSectionKeys returns the keys of the section encryption.
func (c *Config) encryptionSectionKeys() table {
	return table{{
		name: "keys", decode: encryptionKeys(&c.EncryptionKeys), startOnly: &c.EncryptionKeys,
		byDefault: "none",
		meaning:   "list of keys that [encrypt the secrets of groups](security.md#secrets), the preferred one first",
	}}
}

// decodeEncryption decodes the section encryption. An empty section is rejected, since whoever wrote it
// did not intend to store secrets in plaintext.
func (c *Config) decodeEncryption(v value) {
	found := v.decodeStrictMap(c.encryptionSectionKeys().fields())
	if n := len(c.EncryptionKeys); found.isMap && !found.hasErrorsAt("keys") && (n == 0 || n > maxEncryptionKeys) {
		found.failAt("keys", "accepted: "+acceptedEncryptionKeys)
	}
}

// encryptionKeys decodes the keys that encrypt secrets.
func encryptionKeys(keys *[]Secret) decodeFunc {
	return func(v value) {
		v.list(acceptedEncryptionKeys, func(item value) {
			text, _ := item.Text()
			key, err := base64.StdEncoding.DecodeString(strings.TrimSpace(text))
			if err != nil || len(key) != encryptionKeyBytes {
				item.Fail(`not a key: accepted: 32 bytes in base64, as "openssl rand -base64 32" prints them`)
			}
			*keys = append(*keys, Secret(key))
		})
	}
}
