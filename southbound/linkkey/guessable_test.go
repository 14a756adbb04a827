package linkkey_test

import (
	"encoding/base32"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/southbound/linkkey"
)

func TestTypedSecretsAreGuessable(t *testing.T) {
	for _, secret := range []string{
		strings.Repeat("changeme", 4), strings.Repeat("x", 64), strings.Repeat("Tr0ub4d&", 4), strings.Repeat("hunter2!", 500),
		"0123456789abcdef0123456789abcdef", "12345678901234567890123456789012", "abcdefghijklmnopqrstuvwxyzABCDEFGHIJ",
		"qwertyuiopasdfghjklzxcvbnm123456", "very-long-shared-secret-value-0123456789abcdef", "secret-of-berlin-0123456789abcdefghijklmnop",
		"my-super-secret-shared-key-for-slim", "correct horse battery staple 2026", "ThisIsMyVeryLongPasswordForTheHub",
		"PLEASE_CHANGE_ME_BEFORE_PRODUCTION_USE", "berlin-production-registration-key", "00000000-0000-0000-0000-000000000001\n",
	} {
		if !linkkey.Guessable(secret) {
			t.Errorf("%.50q passes as random", secret)
		}
	}
}

func TestRandomSecretsAreNotGuessable(t *testing.T) {
	source := rand.NewChaCha8([32]byte{})
	for range 2000 {
		b := make([]byte, 32)
		_, _ = source.Read(b) // It cannot fail.
		for _, secret := range []string{
			string(b), hex.EncodeToString(b[:16]), base64.StdEncoding.EncodeToString(b) + "\n", base64.URLEncoding.EncodeToString(b[:24]),
			base32.StdEncoding.EncodeToString(b[:20]), fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:16]),
			"secret-of-berlin-" + hex.EncodeToString(b[:16]),
		} {
			if linkkey.Guessable(secret) {
				t.Errorf("%q is called guessable", secret)
			}
		}
	}
}
