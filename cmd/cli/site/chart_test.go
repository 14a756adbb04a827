package site

import (
	"bytes"
	"regexp"
	"strings"
	"testing"
)

func TestEachGroupHasANamespaceOfItsOwn(t *testing.T) {
	if got := Namespace("hub-a"); got != "slim-hub-a" {
		t.Errorf("hub-a has %q", got)
	}
	valid, owners := regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`), map[string]string{}
	long := strings.Repeat("x", 58)
	for _, group := range []string{"eu-west", "eu_west", "EU-West", "eu--west", "eu-west-", "köln", "東京", "大阪", long, long + "1", long + "2"} {
		name := Namespace(group)
		if other, taken := owners[name]; taken || !valid.MatchString(name) {
			t.Errorf("%q has %q, like %q", group, name, other)
		}
		owners[name] = group
	}
}

func TestOnlyAHubWithMTLSAndAnOutsideNameIsPublished(t *testing.T) {
	for external, want := range map[string]bool{
		"hub.example.org:443": true, "svc.example.org:443": true, "hub.svc.example.org:443": true, "192.0.2.1:443": true,
		"slim-links.slim-hub.svc:443": false, "slim-links.slim-hub.svc.cluster.local:443": false,
	} {
		if got := (Site{External: external, LinkListen: "127.0.0.1:46358"}).PublishesLinks(); got != want {
			t.Errorf("%s is published: %v", external, got)
		}
	}
	if (Site{External: "hub.example.org:443", CertFile: "hub.pem"}).PublishesLinks() {
		t.Error("a node that admits anybody is published")
	}
}

func TestValuesRollThePodsForWhatTheyReadOnlyAtTheirStart(t *testing.T) {
	valuesAfter := func(change func(*Site)) []byte {
		s := Site{
			Group: "hub", Secret: "secret", Addresses: []string{"cp.example.org:50052"}, Kubernetes: true, Image: "slim-cp:1",
			Listen: "0.0.0.0:46357", Sidecar: "127.0.0.1:46360", External: "hub.example.org:443",
			CertFile: "hub.pem", Cert: []byte("certificate"), Key: []byte("key"),
		}
		change(&s)
		files, err := s.Files()
		if err != nil {
			t.Fatal(err)
		}
		return files[ValuesFile]
	}
	before := valuesAfter(func(*Site) {})
	for name, c := range map[string]struct {
		change func(*Site)
		rolls  bool
	}{
		"certificate": {func(s *Site) { s.Cert = []byte("renewed") }, true},
		"address":     {func(s *Site) { s.Addresses = []string{"cp.example.net:50052"} }, true},
		"secret":      {func(s *Site) { s.Secret = "rotated" }, false},
	} {
		if rolls := !bytes.Equal(valuesAfter(c.change), before); rolls != c.rolls {
			t.Errorf("a new %s rolls the pods: %v", name, rolls)
		}
	}
}
