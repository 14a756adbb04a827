package config

import (
	"encoding/base64"
	"strings"
)

const (
	encryptionKeyBytes = 32
	// maxEncryptionKeys leaves room for the keys of old backups.
	maxEncryptionKeys = 8
)

// encryption decodes the keys for secrets. An empty section is refused: who writes it does
// not want plaintext.
func encryption(keys *[]Secret) decode {
	return func(v value) {
		const accepted = "a list of 1 to 8 keys"
		found := v.strictObject(fields{"keys": func(v value) {
			v.list(accepted, func(item value) {
				text, _ := item.text()
				key, err := base64.StdEncoding.DecodeString(strings.TrimSpace(text))
				if err != nil || len(key) != encryptionKeyBytes {
					item.fail(`not a key: accepted: 32 bytes in base64, as "openssl rand -base64 32" prints them`)
				}
				*keys = append(*keys, Secret(key))
			})
		}})
		if n := len(*keys); found.valid && !found.failedBelow("keys") && (n == 0 || n > maxEncryptionKeys) {
			found.failAt("keys", "accepted: "+accepted)
		}
	}
}
