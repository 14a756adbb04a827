package linkkey_test

import (
	"bytes"
	"crypto/x509"
	"encoding/hex"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/southbound/linkkey"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

const secret = "0123456789abcdef0123456789abcdef"

// Sites of different versions link only while this holds. The key was computed with Python's hmac and openssl.
func TestDerivationNeverChanges(t *testing.T) {
	const want = "043154dc5b5a7e9c80478a39cedeb3d086f83cf5ae8e1ce472d43c2cf6ed843658" +
		"b63743eb597c879178a8da6d713035a6ccf1e8410806af07fec36e54cecb6a6f"
	key := must.Value(linkkey.Derive("hub", []byte(secret))).Public()
	if got := hex.EncodeToString(key); got != want {
		t.Errorf("got the key %s, want %s", got, want)
	}
	for _, saved := range []string{secret + "\n", secret + "\r\n", "\ufeff" + secret + "\r\n"} {
		if !bytes.Equal(key, must.Value(linkkey.Derive("hub", []byte(saved))).Public()) {
			t.Errorf("%q gives another key", saved)
		}
	}
	if bytes.Equal(key, must.Value(linkkey.Derive("berlin", []byte(secret))).Public()) {
		t.Error("two groups with one secret have one key")
	}
}

func TestAnchorTrustsAKeyForItsHostsAlone(t *testing.T) {
	hub, site := must.Value(linkkey.Derive("hub", []byte(secret))), must.Value(linkkey.Derive("site", []byte(secret)))
	for _, c := range []struct{ hosts, accepted, refused string }{
		{"hub.example.org", "hub.example.org a.hub.example.org", "example.org myhub.example.org 192.0.2.1 2001:db8::1"},
		{"192.0.2.1", "192.0.2.1", "192.0.2.2 2001:db8::1 hub.example.org"},
		{"2001:db8::1 hub", "2001:db8::1 hub", "2001:db8::2 192.0.2.1"},
		{"", "", "hub 192.0.2.1 2001:db8::1"},
		{".org", "", "example.org"},
	} {
		anchor := must.Value(x509.ParseCertificate(must.Value(site.Anchor(hub.Public(), strings.Split(c.hosts, " ")))))
		roots := x509.NewCertPool()
		roots.AddCert(anchor)
		verify := func(key *linkkey.Key, host string) error {
			leaf := must.Value(x509.ParseCertificate(must.Value(key.Certificate(host)).Certificate[0]))
			if linkkey.IsAnchor(leaf) || !linkkey.IsAnchor(anchor) {
				t.Error("anchor and leaf are not told apart")
			}
			_, err := leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: host})
			return err
		}
		for host := range strings.FieldsSeq(c.accepted) {
			if err := verify(hub, host); err != nil {
				t.Errorf("trusted for %q, refused at %s: %v", c.hosts, host, err)
			}
			if verify(site, host) == nil {
				t.Errorf("another key is accepted at %s", host)
			}
		}
		for host := range strings.FieldsSeq(c.refused) {
			if verify(hub, host) == nil {
				t.Errorf("trusted for %q, accepted at %s", c.hosts, host)
			}
		}
	}
}

func TestHost(t *testing.T) {
	for endpoint, want := range map[string]string{
		"Hub.Example.org.:443": "hub.example.org", "https://hub": "hub", "[2001:DB8:0::1]:1": "2001:db8::1",
		"192.0.2.1:1": "192.0.2.1", "": "", ":1": "", ".org:1": "", "*.org:1": "", "a..b:1": "", "ü.org:1": "",
		strings.Repeat("a.", 130) + "org:1": "",
	} {
		if got, ok := linkkey.CertificateHost(endpoint); ok != (want != "") || ok && got != want {
			t.Errorf("%q: got %q, %v, want %q", endpoint, got, ok, want)
		}
	}
}
