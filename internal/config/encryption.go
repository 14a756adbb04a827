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
)

// encryptionKeys decodes the keys that encrypt secrets. An empty section is rejected, since whoever
// wrote it did not intend to store secrets in plaintext.
func encryptionKeys(keys *[]Secret) decodeFunc {
	return func(v value) {
		const accepted = "a list of 1 to 8 keys"
		found := v.decodeStrictMap(fields{"keys": func(v value) {
			v.list(accepted, func(item value) {
				text, _ := item.text()
				key, err := base64.StdEncoding.DecodeString(strings.TrimSpace(text))
				if err != nil || len(key) != encryptionKeyBytes {
					item.fail(`not a key: accepted: 32 bytes in base64, as "openssl rand -base64 32" prints them`)
				}
				*keys = append(*keys, Secret(key))
			})
		}})
		if n := len(*keys); found.isMap && !found.hasErrorsAt("keys") && (n == 0 || n > maxEncryptionKeys) {
			found.failAt("keys", "accepted: "+accepted)
		}
	}
}
