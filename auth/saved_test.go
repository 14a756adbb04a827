package auth_test

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/auth"
	"github.com/slim-cp/slim-cp/config"
	"github.com/slim-cp/slim-cp/test/authority"
)

func TestSecretVerifiesAsEitherSideReadsIt(t *testing.T) {
	bare := strings.Repeat("s", auth.MinSecretBytes)
	forms := []string{bare, bare + "\r\n", "\ufeff" + bare, "\ufeff" + bare + "\r\n"}
	for _, ours := range forms {
		verifier := auth.NewVerifier(func(string) ([]byte, bool) { return []byte(ours), true })
		for _, theirs := range append(forms, "\ufeff"+bare+"x") {
			token, err := auth.SignToken([]byte(theirs), "g", "n", time.Now())
			if err != nil {
				t.Fatal(err)
			}
			if _, err := verifier.Verify("g", "n", token, time.Now()); (err != nil) != strings.HasSuffix(theirs, "x") {
				t.Errorf("%q for %q: %v", theirs, ours, err)
			}
		}
	}
}

func TestDamagedFileDoesNotReplaceAGoodOne(t *testing.T) {
	ca := authority.New(t)
	ca.Issue(t, "s")
	change := func(path, before, behind string) {
		content, err := os.ReadFile(path)
		if err == nil {
			err = os.WriteFile(path, []byte(before+string(content)+behind), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	settings := config.ServerTLS{
		Source:   config.CertificateSource{Type: config.SourceFile, CertFile: ca.Path("s.pem"), KeyFile: ca.Path("s.key")},
		ClientCA: config.CASource{Type: config.SourceFile, File: ca.CA()},
	}
	for _, path := range []string{ca.Path("s.pem"), ca.Path("s.key"), ca.CA()} {
		change(path, "\ufeff", "")
	}
	security, err := auth.NewSecurity("tls", settings, nil)
	if err != nil {
		t.Fatal(err)
	}
	if unused, err := security.Refresh(time.Now()); unused != nil || err != nil {
		t.Fatal(unused, err)
	}
	change(ca.CA(), "", "-----BEGIN CERTIFICATE-----\nMIIB")
	if unused, err := security.Refresh(time.Now()); unused == nil || !strings.Contains(unused.Error(), "cut off") || err != nil {
		t.Error(unused, err)
	}
}
