package auth

import (
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/config"
)

// What cannot be a certificate is an error at once; that a file is missing, or a
// certificate not valid, may pass.
func TestCertificatesAreValidatedAtTheStart(t *testing.T) {
	ca := issue(t, nil)
	own := issue(t, ca)
	missing := config.CertificateSource{Type: config.SourceFile, CertFile: "/not/there.pem", KeyFile: "/not/there.key"}
	nonsense := filepath.Join(t.TempDir(), "nonsense.pem")
	if err := os.WriteFile(nonsense, []byte("half a certificate"), 0o600); err != nil {
		t.Fatal(err)
	}
	broken := config.CertificateSource{Type: config.SourcePEM, CertPEM: "half a", KeyPEM: "certificate"}
	for _, c := range []struct {
		name     string
		settings config.ServerTLS
		mutual   bool
		start    string // error of NewSecurity
		refresh  string // error of Refresh
	}{
		{"good", config.ServerTLS{Source: own.source(), ClientCA: ca.authority()}, true, "", ""},
		{"broken text", config.ServerTLS{Source: broken}, false, "x.tls.source: ", ""},
		{"broken authority", config.ServerTLS{Source: own.source(), ClientCA: config.CASource{Type: config.SourcePEM, PEM: "-"}}, false, "x.tls.client_ca: ", ""},
		{"no authority", config.ServerTLS{Source: own.source()}, true, "x.tls.client_ca: missing", ""},
		{"nonsense in a file", config.ServerTLS{Source: config.CertificateSource{Type: config.SourceFile, CertFile: nonsense, KeyFile: nonsense}}, false, "nonsense.pem", ""},
		{"missing file", config.ServerTLS{Source: missing}, false, "", "/not/there.pem"},
		{"missing authority", config.ServerTLS{Source: own.source(), ClientCA: config.CASource{Type: config.SourceFile, File: "/not/ca.pem"}}, false, "", "/not/ca.pem"},
	} {
		security, err := newSecurity(&Security{configKey: "x.tls", settings: c.settings, betweenReplicas: c.mutual})
		if !said(err, c.start) {
			t.Errorf("%s: %v", c.name, err)
		}
		if err != nil {
			continue
		}
		if _, err := security.Refresh(time.Now()); !said(err, c.refresh) {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

func said(err error, text string) bool {
	if err == nil || text == "" {
		return err == nil && text == ""
	}
	return strings.Contains(err.Error(), text)
}

// Both sides use the certificates that were read last, and nothing is believed when
// the last of the authorities has expired.
func TestSecurityOfPeers(t *testing.T) {
	ca := issue(t, nil)
	security, err := NewPeerSecurity(&config.Cluster{TLS: config.ServerTLS{Source: issue(t, ca).source(), ClientCA: ca.authority(), Version: config.TLS13}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if security.Client() != nil || !security.Expires().IsZero() {
		t.Error("there is a certificate before the first reading")
	}
	if _, err := security.Refresh(time.Now()); err != nil {
		t.Fatal(err)
	}
	client := security.Client().Clone()
	client.ServerName = "127.0.0.1"
	if err := shake(t, security.Server(), client); err != nil {
		t.Error(err)
	}
	if _, err := security.Refresh(time.Now().Add(2 * time.Hour)); err == nil || security.Client() != nil {
		t.Errorf("expired: %v", err)
	}
	if err := shake(t, security.Server(), client); err == nil {
		t.Error("an expired certificate is used")
	}
}

// A renewal that other replicas would refuse is not used. Without a better certificate it is.
func TestRenewalsAreValidatedAsByAPeer(t *testing.T) {
	ca := issue(t, nil)
	only := func(usage x509.ExtKeyUsage) *pair {
		return issue(t, ca, func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{usage} })
	}
	soon := time.Now().Add(10 * time.Minute).Truncate(time.Second)
	behind := func(until time.Time) *pair {
		intermediate := issue(t, ca, func(c *x509.Certificate) { c.IsCA, c.Subject.CommonName, c.NotAfter = true, "intermediate", until })
		leaf := issue(t, intermediate)
		return &pair{leaf.cert + intermediate.cert, leaf.key}
	}
	for problem, renewed := range map[string]*pair{
		"lacks clientAuth":  only(x509.ExtKeyUsageServerAuth),
		"lacks serverAuth":  only(x509.ExtKeyUsageClientAuth),
		"unknown authority": issue(t, issue(t, nil)),
		"127.0.0.1":         issue(t, ca, func(c *x509.Certificate) { c.IPAddresses = nil }),
		"CN=intermediate":   behind(time.Now().Add(-time.Minute)),
		"not its name":      issue(t, ca, func(c *x509.Certificate) { c.DNSNames = []string{"other"} }),
	} {
		file := filepath.Join(t.TempDir(), "both.pem")
		install := func(s *Security, p *pair) error {
			if err := os.WriteFile(file, []byte(p.cert+p.key), 0o600); err != nil {
				t.Fatal(err)
			}
			unused, err := s.Refresh(time.Now())
			if err != nil {
				t.Fatal(err)
			}
			return unused
		}
		security, err := NewPeerSecurity(&config.Cluster{Advertise: "127.0.0.1:1", TLS: config.ServerTLS{
			Source: config.CertificateSource{Type: config.SourceFile, CertFile: file, KeyFile: file}, ClientCA: ca.authority(),
		}}, nil)
		if err != nil {
			t.Fatal(err)
		}
		security.RequireName(func(leaf *x509.Certificate) error {
			if len(leaf.DNSNames) > 0 {
				return errors.New("not its name")
			}
			return nil
		})
		if unused := install(security, renewed); unused != nil || !said(security.CertificateWarning(), problem) {
			t.Errorf("%s, at the start: %v, %v", problem, unused, security.CertificateWarning())
		}
		if unused := install(security, behind(soon)); unused != nil || security.CertificateWarning() != nil || !security.Expires().Equal(soon) {
			t.Errorf("a good one: %v, %v, until %v", unused, security.CertificateWarning(), security.Expires())
		}
		if unused := install(security, renewed); !said(unused, problem) || security.CertificateWarning() != nil {
			t.Errorf("%s, as a renewal: %v, %v", problem, unused, security.CertificateWarning())
		}
		client := security.Client().Clone()
		client.ServerName = "127.0.0.1"
		if err := shake(t, security.Server(), client); err != nil {
			t.Errorf("%s: %v", problem, err)
		}
	}
}
