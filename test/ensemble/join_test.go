package ensemble_test

import (
	"crypto/x509"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/test/rig/authority"
)

func save(t *testing.T, dir, name, text string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestSecondJoinUndoesNoEdit(t *testing.T) {
	e := formInviting(t, secretsFile(""))
	for group, c := range map[string]struct{ flags, files string }{
		"host": {"", "node.yaml sidecar.yaml ca.pem link-ca.pem secret"},
		"pod":  {"--kubernetes --image slim-cp", "site-values.yaml values.yaml secret.yaml patch.yaml kustomization.yaml"},
	} {
		line, _ := e.invite(group)
		dir := t.TempDir()
		join := func(more ...string) []string { return joinAt(dir, line, append(strings.Fields(c.flags), more...)...) }
		e.says(join(), "has joined", "!Warning")
		e.says(join(), "has joined", "!Warning")
		for name := range strings.FieldsSeq(c.files) {
			original := read(t, dir, name)
			save(t, dir, name, original+"# edited")
			e.says(join(), "has joined", "edited: "+name, "--force")
			if read(t, dir, name) == original {
				t.Errorf("the edit of %s is undone", name)
			}
			e.says(join("--force"), "replaced: "+name)
			if read(t, dir, name) != original {
				t.Errorf("--force has kept %s", name)
			}
		}
	}
}

func TestSecondJoinAppliesNewFlagsToAllFilesOrNone(t *testing.T) {
	e := formInviting(t, secretsFile(""))
	line, _ := e.invite("hub")
	dir := t.TempDir()
	e.says(joinAt(dir, save(t, t.TempDir(), "mail", "Run it with `"+line+"`.")), "has joined")
	e.says(joinAt(dir, line, "--external-endpoint", "hub.example:21001"), "replaced: node.yaml, sidecar.yaml", "!too old")
	save(t, dir, "node.yaml", read(t, dir, "node.yaml")+"# edited")
	e.says(joinAt(dir, line, "--external-endpoint", "hub.example:21002"), "edited: node.yaml")
	if got := read(t, dir, "sidecar.yaml"); !strings.Contains(got, ":21001") {
		t.Errorf("the sidecar's file no longer fits the node's:\n%s", got)
	}

	e.operate("a", "group", "add", "hub", newSecret)
	save(t, dir, "secret", newSecret)
	e.says(joinAt(dir, line, "--force"), "has been used", "are unchanged")
	if read(t, dir, "secret") != newSecret {
		t.Error("the first secret is back")
	}
}

func TestJoinRefusesAHubThatCouldNotWork(t *testing.T) {
	e := formInviting(t, secretsFile(""))
	line, _ := e.invite("hub")
	for flags, want := range map[string]string{
		"hub.example":                                     "accepted is HOST:PORT",
		"0.0.0.0:21001":                                   "other sites can dial",
		"[fe80::1%eth0]:21001":                            "other sites can dial",
		"*.example:21001":                                 "other sites can dial",
		"hub.example:46357":                               "port of its own",
		"hub.example:046360":                              "port of its own",
		"hub.example:21001 --no-sidecar":                  "--cert-file",
		"hub.example:21001 --key-file k":                  "--cert-file",
		"hub.example:21001 --link-listen 0.0.0.0:21002":   "loopback",
		"hub.example:21001 --link-listen 127.0.0.1:21001": "port of its own",
		"hub.example:21001 --link-listen 127.0.0.1:46360": "port of its own",
	} {
		e.says(joinAt(t.TempDir(), line, strings.Fields("--external-endpoint "+flags)...), want)
	}
	e.shows("invitation list", "OPEN")
}

func TestJoinValidatesACertificateAsANodeWould(t *testing.T) {
	e := formInviting(t, secretsFile(""))
	line, _ := e.invite("hub")
	dir := t.TempDir()
	join := func(ca *authority.Authority, more ...string) []string {
		flags := []string{"--external-endpoint", "127.0.0.1:21001", "--cert-file", ca.Path("hub.pem"), "--key-file", ca.Path("hub.key")}
		return joinAt(dir, line, append(flags, more...)...)
	}
	for want, change := range map[string]func(*x509.Certificate){
		"has expired": func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) },
		"CA:TRUE":     func(c *x509.Certificate) { c.IsCA, c.BasicConstraintsValid = true, true },
		"serverAuth":  func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth} },
	} {
		e.ca.IssueWith(t, "hub", change)
		e.says(join(e.ca), want, "!has joined")
	}
	e.ca.Issue(t, "hub")
	e.says(join(e.ca), "has joined", "restart it after each renewal", "!--link-ca-file")

	issuer := authority.New(t)
	issuer.Issue(t, "hub")
	e.says(join(issuer), "--link-ca-file", "!intermediate")
	save(t, "", issuer.Path("hub.pem"), read(t, issuer.Path("hub.pem"))+read(t, issuer.CA()))
	e.says(join(issuer), "--link-ca-file", "no intermediate")
	e.says(join(issuer, "--link-ca-file", issuer.CA()), "no intermediate")
}

func TestReplacementDoesNotLetTheEvictedMachineBackIn(t *testing.T) {
	e := formInviting(t, secretsFile(""))
	first, _ := e.invite("berlin")
	lost, replacement := t.TempDir(), t.TempDir()
	e.operate("a", joinAt(lost, first)...)
	e.operate("a", "group", "evict", "berlin")
	e.says(e.invitation("berlin"), "--replace", "!group allow")
	e.says(e.invitation("berlin", "--replace"), "stays evicted until")
	second, _ := e.invite("berlin", "--replace")
	e.operate("a", joinAt(lost, first)...)
	e.shows("eviction list", "berlin")

	e.operate("a", joinAt(replacement, second)...)
	e.startSite("berlin", replacement)
	e.says(joinAt(lost, first), "has been used")

	e.operate("a", "group", "evict", "berlin")
	e.says([]string{"group", "allow", "berlin"}, "every machine that has the group's secret")
}

func TestARestoreLeavesEachSiteItsPresentSecret(t *testing.T) {
	e := formInviting(t, secretsFile("hub: "+hubSecret))
	for _, group := range []string{"berlin", "rome"} {
		e.operate("a", "group", "add", group, oldSecret)
	}
	e.operate("a", "group", "add", "rome", newSecret, "--keep-old", "1h")
	backup := filepath.Join(t.TempDir(), "backup")
	e.operate("a", "snapshot", "save", backup)
	groups := []string{"berlin", "paris", "rome"}
	for _, group := range groups {
		e.operate("a", "group", "add", group, newSecret)
	}
	e.says([]string{"snapshot", "restore", backup}, "Restored", "!Warning")
	for _, group := range groups {
		for id, secret := range map[string]string{"site": newSecret, "thief": oldSecret} {
			e.prove(group, id, secret, func(options *simulator.NodeOptions) {
				options.TLS = e.ca.Trust()
				options.TLS.ServerName = "127.0.0.1"
			})
		}
		e.shows("node show "+group+"/site", "CONNECTED")
		e.shows("status", "node "+group+"/thief from", "was refused")
	}
}
