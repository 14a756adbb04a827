package linkkey_test

import (
	"encoding/hex"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/internal/auth"
	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/southbound/linkkey"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

// The stored secret, its fingerprint and its link key follow from a file's bytes. If one changed, an upgrade
// would lock a site out. The values are those of 0.9.0.
func TestASecretFileGivesWhatItAlwaysGave(t *testing.T) {
	var (
		wide      = strings.Join(strings.Split(secret, ""), "\x00")
		noText    = "\xff\xfe\x00\xd8" + secret // begins like UTF-16, and has half a surrogate pair
		oddLength = "\xff\xfe" + secret + "x"
		controls  = "\xff\xfe\x01\x00" + secret
	)
	for _, c := range []struct{ name, file, stored, fingerprint, key string }{
		{"plain", secret, secret, "0da98e54", "3154dc5b5a7e9c80"},
		{"CRLF", secret + "\r\n", secret + "\r\n", "0da98e54", "3154dc5b5a7e9c80"},
		{"UTF-8 with a mark", "\ufeff" + secret + "\n", "\ufeff" + secret + "\n", "0da98e54", "3154dc5b5a7e9c80"},
		{"two marks", "\ufeff\ufeff" + secret, "\ufeff\ufeff" + secret, "0da98e54", "3154dc5b5a7e9c80"},
		{"UTF-16LE", "\xff\xfe" + wide + "\x00\r\x00\n\x00", secret + "\r\n", "0da98e54", "3154dc5b5a7e9c80"},
		{"UTF-16BE", "\xfe\xff\x00" + wide, secret, "0da98e54", "3154dc5b5a7e9c80"},
		{"binary", "\x9c\x00\xff" + secret, "\x9c\x00\xff" + secret, "6580692c", "03952eecbbcd61ba"},
		{"binary with half a pair", noText, noText, "6ea913cc", "c58aceeb2f11ad10"},
		{"binary of odd length", oddLength, oddLength, "6372d389", "aca1f20c9968b855"},
		{"binary with control characters", controls, controls, "b35fb80f", "27b99893c3f143f0"},
	} {
		path := filepath.Join(t.TempDir(), "secret")
		if err := os.WriteFile(path, []byte(c.file), 0o600); err != nil {
			t.Fatal(err)
		}
		file := "topology: {registration_auth: {type: shared_secret, secrets: {hub: '${file:" + path + "}'}}}"
		settings := must.Value(config.Parse("slim-cp.yaml", []byte(file)))
		stored := settings.RegistrationAuth.Secrets["hub"].Reveal()
		if stored != c.stored {
			t.Errorf("%s: stored as %q, want %q", c.name, stored, c.stored)
		}
		for _, content := range []string{c.file, stored} {
			fingerprint := auth.Fingerprint([]byte(content))
			key := hex.EncodeToString(must.Value(linkkey.Derive("hub", []byte(content))).Public()[1:9])
			if fingerprint != c.fingerprint || key != c.key {
				t.Errorf("%s: the fingerprint is %s and the key %s, want %s and %s", c.name, fingerprint, key, c.fingerprint, c.key)
			}
		}
	}
}
