package auth_test

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/auth"
	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/test/rig/authority"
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
	if unused, err := security.Refresh(time.Now()); unused == nil || !strings.Contains(unused.Error(), "incomplete") || err != nil {
		t.Error(unused, err)
	}
}

// Version 0.1.0 started with such files, and the rest of them did its work.
func TestDamagedBlockIsNamedAndKeepsNoReplicaFromStarting(t *testing.T) {
	for _, name := range []string{"ca", "s.pem", "s.key"} {
		ca := authority.New(t)
		ca.Issue(t, "s")
		path := ca.Path(name)
		if name == "ca" {
			path = ca.CA()
		}
		content, err := os.ReadFile(path)
		if err == nil {
			err = os.WriteFile(path, append([]byte("-----BEGIN CERTIFICATE-----\nMIIB\n"), content...), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		security, err := auth.NewSecurity("tls", config.ServerTLS{
			Source:   config.CertificateSource{Type: config.SourceFile, CertFile: ca.Path("s.pem"), KeyFile: ca.Path("s.key")},
			ClientCA: config.CASource{Type: config.SourceFile, File: ca.CA()},
		}, nil)
		if err != nil {
			t.Fatal(err)
		}
		// Renewals go on, since the files in use are no better.
		if unused, err := security.Refresh(time.Now()); unused != nil || err != nil {
			t.Error(name, unused, err)
		}
		if doubt := security.CertificateWarning(); doubt == nil || !strings.Contains(doubt.Error(), path) || !strings.Contains(doubt.Error(), "line 1: ") {
			t.Error(name, doubt)
		}
	}
}
