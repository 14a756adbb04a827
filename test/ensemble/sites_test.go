package ensemble_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/auth"
	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

var oldSecret, newSecret, hubSecret = strings.Repeat("old-", 8), strings.Repeat("new-", 8), strings.Repeat("hub-", 8)

// secretsFile is a topology section in which a file manages the links, and gives some secrets.
func secretsFile(secrets string) string {
	return "{" + mesh + ", registration_auth: {type: shared_secret, secrets: {" + secrets + "}}}"
}

// formSites forms a cluster that encrypts secrets.
func formSites(t *testing.T, topology string) *ensemble {
	t.Helper()
	return formWith(t, siteSettings(topology))
}

func siteSettings(topology string) settings {
	with := defaults()
	with.timings, with.topology, with.more = steady, topology, "encryption: {keys: [YSBrZXkgb2YgZXhhY3RseSB0aGlydHktdHdvIGJ5dGU=]}"
	return with
}

// prove starts a node that presents tokens made with a secret. It tries the replicas in order.
func (e *ensemble) prove(group, id, secret string, changes ...func(*simulator.NodeOptions)) *simulator.Node {
	return e.joinWith(group, id, func(options *simulator.NodeOptions) {
		for _, change := range changes {
			change(options)
		}
		options.Credentials = func() string {
			token, _ := auth.SignToken([]byte(secret), group, id, time.Now())
			return token
		}
	}, e.running()...)
}

// applying returns the command that applies a topology section.
func (e *ensemble) applying(topology string, flags ...string) []string {
	path := filepath.Join(e.t.TempDir(), "fleet.yaml")
	if err := os.WriteFile(path, []byte("topology: "+topology+"\nsessions: {departure_grace: 1s}"), 0o600); err != nil {
		e.t.Fatal(err)
	}
	return append([]string{"topology", "apply", path}, flags...)
}

// says runs a command once on replica b, and checks that it prints some texts.
func (e *ensemble) says(arguments []string, texts ...string) {
	e.t.Helper()
	if err := e.prints(arguments, texts); err != nil {
		e.t.Error(err)
	}
}

// shows waits until a command on replica b prints some texts, and none of those that begin with "!".
func (e *ensemble) shows(command string, texts ...string) {
	e.t.Helper()
	e.eventually(command, func() error { return e.prints(strings.Fields(command), texts) })
}

func (e *ensemble) prints(arguments, texts []string) error {
	stdout, stderr, _ := e.try("b", arguments...)
	for _, text := range texts {
		if text, absent := strings.CutPrefix(text, "!"); strings.Contains(stdout+stderr+process.Unwrapped(stdout+stderr), text) == absent {
			return fmt.Errorf("%v: %q is there: %t\n%s%s", arguments, text, absent, stdout, stderr)
		}
	}
	return nil
}

// returns ends a node's stream, and waits until it has registered again.
func (e *ensemble) returns(node *simulator.Node) {
	e.t.Helper()
	before := sessions(e.view())[node.ID()]
	node.CloseStream()
	e.eventually(node.ID()+" returns", func() error {
		if now, ok := sessions(e.view())[node.ID()]; !ok || now == before {
			return fmt.Errorf("it is %s", node.Phase())
		}
		return nil
	})
}

func TestSecretChangesByCommandBesideAFile(t *testing.T) {
	file := secretsFile("hub: " + hubSecret + ", site: " + oldSecret)
	e := formSites(t, file)
	e.prove("hub", "1", hubSecret)
	site := e.prove("site", "1", oldSecret)
	e.converged()

	e.says([]string{"group", "add", "site", newSecret, "--keep-old", "1d"}, "node site/1 uses the old secret of its group, which ends in 24h", "hides the one in the file")
	e.returns(site)
	e.prove("site", "2", newSecret)
	e.shows("status", "3 of 3 nodes", "node site/1 uses the old secret", "[OLD_SECRET]", "!node site/2 uses")
	e.says(e.applying(file), "the secret that a command has given group site hides the one in the file", "applied")
	e.says(e.applying(secretsFile("")+"\n", "--dry-run"), "group site keeps the secret that a command has given it", "evicted for lack of a secret: group hub")
	e.returns(site)

	e.operate("a", "group", "add", "site", newSecret, "--keep-old", "1ms")
	e.shows("status", "2 of 3 nodes", "node site/1 from", "token was not made with the group's secret", "!node site/2")
	e.says([]string{"group", "add", "site", newSecret}, "Secret of group 'site' set", "!site/2")
	e.says([]string{"group", "remove", "site"}, "delete its secret in the file too")
	e.shows("eviction list", "site", "a new secret")
	e.shows("audit list -o wide", "add group", "keep_old=24h0m0s", "remove group", "!"+newSecret)
	e.says([]string{"group", "add", "hub", hubSecret}, "hub", "!hides", "!Error") // It is the one in the file.
}

func TestTwoSecretsInAFile(t *testing.T) {
	e := formSites(t, secretsFile("hub: "+hubSecret+", site: "+oldSecret))
	e.prove("hub", "1", hubSecret)
	site := e.prove("site", "1", oldSecret)
	e.converged()

	e.says(e.applying(secretsFile("hub: keep, site: "+newSecret), "--dry-run"), "node site/1 could not register again", "!hub/1")
	both := secretsFile("hub: keep, site: [" + newSecret + ", keep]")
	e.says(e.applying(both), "(a secret) -> (two secrets)", "node site/1 uses the old secret")
	for _, same := range []string{both, secretsFile("hub: keep, site: [keep, keep]"), secretsFile("hub: keep, site: [" + newSecret + ", " + oldSecret + "]")} {
		e.says(e.applying(same), "already active")
	}
	e.shows("topology show", "site: [keep, keep]")
	e.returns(site)
	e.prove("site", "2", newSecret)
	e.shows("status", "3 of 3 nodes", "node site/1 uses the old secret", "!node site/2 uses")

	e.says(e.applying(secretsFile("hub: keep"), "--force"), "evicted for lack of a secret: group site")
	e.shows("status", "1 of 1 nodes", "0 of 0 links", "node site/1 is evicted")
	e.shows("name list", "!org/site")
}

func TestEvictionsWithoutAuthentication(t *testing.T) {
	e := formSites(t, "")
	e.join("hub", "1", e.running()...)
	site := e.join("site", "1", e.running()...)
	e.converged()
	for _, c := range [][2]string{{"node", "site/1"}, {"group", "site"}} {
		e.says([]string{c[0], "evict", c[1]}, "evicted", "can come back under another id")
		e.shows("status", "1 of 1 nodes", "0 of 0 links", "0 of 0 routes", "node site/1 is evicted", "[NODE_REFUSED]")
		e.shows("node show site/1", "EVICTED", c[0]+" allow")
		e.shows("eviction list -o name", c[1]+"\n")
		e.shows("__complete "+c[0]+" allow --server unix://"+e.operators("b")+" s", c[1]+"\n")
		e.eventually("the evicted node has no link", func() error {
			if links := site.Connections(); len(links) > 2 { // It has one to itself, and one to its application.
				return fmt.Errorf("it keeps %+v", links)
			}
			return nil
		})
		e.says([]string{c[0], "allow", c[1], "-o", "json"}, `"notes"`, "restart the nodes")
		e.says([]string{c[0], "allow", c[1]}, "nothing was changed")
		site.Kill()
		if err := site.Start(); err != nil {
			t.Fatal(err)
		}
		e.shows("status", "2 of 2 nodes", "1 of 1 links", "!evicted")
	}
	e.says([]string{"node", "evict", "site/2"}, "not found")
	e.says([]string{"node", "evict", "site/2", "--force"}, "Node site/2 evicted")
}

func TestNobodyIsLockedOutInSilence(t *testing.T) {
	e := formSites(t, "{}") // With a topology in their files, replicas accept no nodes under another registration_auth.
	e.operate("a", e.applying("{"+mesh+"}")...)
	e.prove("hub", "1", hubSecret) // It has its secret before the cluster asks for it.
	bare := e.join("site", "1", e.running()...)
	e.converged()
	e.says(e.applying(secretsFile("hub: "+hubSecret+", site: "+newSecret)),
		"node site/1 could not register again: it has presented no token for registration_auth shared_secret", "!hub/1")
	e.shows("status", "2 of 2 nodes", "node site/1 could not register again")

	bare.CloseStream()
	e.prove("site", "2", oldSecret)
	const reason = "token was not made with the group's secret"
	e.shows("status", "node site/1 from", "was refused by ", "s ago: ", "credentials are required", "node site/2 from", reason)
	e.shows("status --group hub", "!refused")
	e.shows("events --node site/2", "REFUSED", reason)
	e.shows("node show site/2", "REFUSED", reason)
	e.shows("node show site/1", "credentials are required")

	e.operate("c", "node", "forget", "site/2")
	e.shows("status", "!site/2", "node site/1 from")
}

func TestForgettingAGroupDropsTheRefusalsOfItsNodes(t *testing.T) {
	e := formSites(t, secretsFile("hub: "+hubSecret))
	e.prove("stranger", "1", oldSecret)
	e.shows("status", "stranger/1", "[NODE_REFUSED]")
	e.operate("b", "group", "forget", "stranger")
	e.shows("status", "Converged", "!stranger/1")
}
