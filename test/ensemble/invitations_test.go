package ensemble_test

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/site"
	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/test/rig/authority"
)

// sharedText collects what several goroutines write.
type sharedText struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (s *sharedText) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(p)
}

func (s *sharedText) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.String()
}

// inviting is a cluster whose southbound listeners have TLS.
type inviting struct {
	*ensemble
	ca *authority.Authority
}

func formInviting(t *testing.T, topology string) inviting {
	t.Helper()
	ca, with := authority.New(t), siteSettings(topology)
	with.nodeTLS, with.keepsLog = "{source: "+ca.Issue(t, "southbound")+"}", true
	return inviting{formWith(t, with), ca}
}

func (e inviting) address(replica string) string {
	e.links.mu.Lock()
	defer e.links.mu.Unlock()
	return e.links.addresses[replica+nodePort]
}

func (e inviting) invitation(group string, flags ...string) []string {
	return append([]string{"group", "invite", group, "--address", e.address("c"), "--ca-file", e.ca.CA()}, flags...)
}

// invite returns the line of an invitation, and its id.
func (e inviting) invite(group string, flags ...string) (line, id string) {
	e.t.Helper()
	var answer struct{ Invitation, ID string }
	if err := json.Unmarshal([]byte(e.operate("b", e.invitation(group, append(flags, "-o", "json")...)...)), &answer); err != nil {
		e.t.Fatal(err)
	}
	return answer.Invitation, answer.ID
}

// via returns the same invitation with other addresses.
func (e inviting) via(text string, addresses ...string) string {
	line, _ := site.Decode(text)
	line.Addresses = addresses
	text, _ = site.Encode(line)
	return text
}

func joinAt(dir, line string, flags ...string) []string {
	return append([]string{"group", "join", line, "--dir", dir}, flags...)
}

func read(t *testing.T, path ...string) string {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(path...))
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

// startSite starts a simulated node with the secret that "group join" has written.
func (e inviting) startSite(group, dir string) {
	e.prove(group, "1", read(e.t, dir, "secret"), func(options *simulator.NodeOptions) {
		options.TLS = e.ca.Trust()
		options.TLS.ServerName = "127.0.0.1"
	})
	e.shows("node show "+group+"/1", "CONNECTED")
}

func TestOfSitesThatRedeemAtOnceExactlyOneSucceeds(t *testing.T) {
	e := formInviting(t, secretsFile(""))
	for round := range 10 {
		group := fmt.Sprint("site-", round)
		line, _ := e.invite(group)
		var running sync.WaitGroup
		winners := make(chan string, len(names))
		for _, replica := range names {
			dir, line := filepath.Join(t.TempDir(), "site"), e.via(line, e.address(replica))
			running.Go(func() {
				_, stderr, code := e.try("a", joinAt(dir, line, "--no-sidecar")...)
				if _, err := os.Stat(dir); code == exit.Done {
					winners <- dir
				} else if !strings.Contains(stderr, "the invitation has been used") || err == nil {
					t.Errorf("the loser keeps its directory, or is told: %s", stderr)
				}
			})
		}
		if running.Wait(); len(winners) != 1 {
			t.Fatalf("%d sites have joined", len(winners))
		}
		e.startSite(group, <-winners)
	}
}

func TestJoinsInOneDirectoryAtOnceShareTheSecret(t *testing.T) {
	e := formInviting(t, secretsFile(""))
	line, _ := e.invite("berlin")
	dir := filepath.Join(t.TempDir(), "site")
	var running sync.WaitGroup
	for range 4 {
		running.Go(func() {
			if _, stderr, code := e.try("a", joinAt(dir, line)...); code != exit.Done {
				t.Errorf("exit code %d: %s", code, stderr)
			}
		})
	}
	running.Wait()
	e.says(joinAt(dir, line), "has joined")
	e.startSite("berlin", dir)
}

func TestJoinThatFailedHalfwayCanBeRepeated(t *testing.T) {
	e := formInviting(t, secretsFile(""))
	line, _ := e.invite("berlin")
	dir, closed := t.TempDir(), e.links.open(t, "nobody")
	e.says(joinAt(dir, e.via(line, closed)), "connection refused", "can be run again")
	if err := os.Mkdir(filepath.Join(dir, "node.yaml"), 0o700); err != nil { // It cannot be written.
		t.Fatal(err)
	}
	e.says(joinAt(dir, e.via(line, closed, e.address("a"))), "the invitation is redeemed: run the same command again")
	e.shows("invitation list", "USED")
	if err := os.Remove(filepath.Join(dir, "node.yaml")); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		e.says(joinAt(dir, line), "Group berlin has joined", "slim-cp sidecar --config "+dir+"/sidecar.yaml &\n  slim --config "+dir+"/node.yaml\n")
	}
	e.startSite("berlin", dir)
	if info, err := os.Stat(filepath.Join(dir, "secret")); err != nil || info.Mode() != 0o600 {
		t.Errorf("the secret's file: %v, %v", info, err)
	}

	before := read(t, dir, "secret")
	e.says(e.invitation("berlin"), "--replace")
	line, _ = e.invite("berlin", "--replace")
	e.says(joinAt(dir, line), "--force")
	e.says(joinAt(dir, line, "--force"), "has joined")
	if read(t, dir, "secret") == before {
		t.Error("the secret was not replaced")
	}
	e.shows("status", "node berlin/1 from", "token was not made with the group's secret")
}

func TestBadInvitationChangesNothing(t *testing.T) {
	e := formInviting(t, secretsFile(""))
	dir := filepath.Join(t.TempDir(), "site")
	expired, _ := e.invite("a", "--expires", "1ms")
	revoked, id := e.invite("b")
	e.shows("__complete invitation revoke --server unix://"+e.operators("b")+" "+id[:1], id)
	e.operate("c", "invitation", "revoke", id)
	open, _ := e.invite("c")
	foreign, _ := site.Decode(open)
	foreign.Code[0]++
	unknown, _ := site.Encode(foreign)
	for line, want := range map[string]string{expired: "has expired", revoked: "has been revoked", open[:len(open)-1]: "mistyped", unknown: "is not known"} {
		e.says(joinAt(dir, line), want, "!"+line)
	}
	e.says(joinAt(dir, open[3:]), "no invitation was found", "!"+open[10:])
	e.says(joinAt(dir, open, "--external-endpoint", "node.example:46358", "--cert-file", e.ca.Path("southbound.pem"), "--key-file", e.ca.Path("southbound.key")), "node.example")
	e.says(joinAt(dir, open, "--kubernetes"), "--image")
	e.says(joinAt(dir, open, "--sidecar-listen", "0.0.0.0:21360"), "accepted is a loopback")
	e.says(joinAt(dir, e.via(open)), "mistyped")
	e.says([]string{"group", "invite", "d", "--address", "http://" + e.address("c")}, "as the site reaches it by TLS")
	e.says([]string{"invitation", "revoke", open}, "12 digits", "!"+open)
	e.shows("invitation list", "EXPIRED", "REVOKED", "OPEN", "!USED")

	backup := filepath.Join(t.TempDir(), "backup")
	e.operate("a", "snapshot", "save", backup)
	e.operate("a", "snapshot", "restore", backup)
	e.eventually("the void invitation is refused", func() error { return e.prints(joinAt(dir, open), []string{"is void"}) })
	e.shows("group list", "0 group(s)")
	if _, err := os.Stat(filepath.Join(dir, "node.yaml")); err == nil {
		t.Error("files were written")
	}
}

func TestInviteSaysWhatIsStillNeeded(t *testing.T) {
	e := formInviting(t, "{}")
	e.says(e.invitation("berlin"), "needs topology.registration_auth of type shared_secret")
	e.operate("a", e.applying("{registration_auth: {type: shared_secret}}")...)
	dir := t.TempDir()
	e.operate("a", joinAt(dir, strings.TrimSpace(e.operate("a", e.invitation("it's-hub")...)))...)
	e.startSite("it's-hub", dir)
	e.says(e.invitation("berlin"), `slim-cp link add berlin it\'s-hub`)
	e.operate("a", "link", "add", "berlin", "it's-hub")
	e.says(e.invitation("berlin"), "serves one site", "!link add")

	e.operate("a", e.applying(`{links: [{group: "it's-hub", neighbors: [paris]}], registration_auth: {type: shared_secret}}`)...)
	e.says(e.invitation("berlin"), "Add it to the file", "!link add")
	e.operate("a", e.applying(secretsFile(""))...)
	e.says(e.invitation("berlin"), "serves one site", "!links the group with nobody")
}

func TestInviteNeedsTLS(t *testing.T) {
	e := formSites(t, secretsFile(""))
	e.says([]string{"group", "invite", "berlin", "--address", "cp.example.org:50052"}, "southbound has no TLS")
	e.shows("invitation list", "0 invitation(s)")
}

func TestNoCodeOrSecretShowsAnywhere(t *testing.T) {
	e := formInviting(t, secretsFile("hub: ["+hubSecret+", "+oldSecret+"]"))
	dir := t.TempDir()
	used, id := e.invite("berlin")
	open, _ := e.invite("paris")
	joined := e.operate("a", joinAt(dir, used, "-o", "json")...)
	e.says(joinAt(t.TempDir(), used), "has been used")
	e.startSite("berlin", dir)
	changed := e.operate("a", "group", "add", "berlin", newSecret, "--keep-old", "1h")
	e.shows("audit list", "invite group", "redeem invitation", "invitation="+id)

	e.operate("a", "snapshot", "save", "--redact", filepath.Join(dir, "snapshot"))
	e.operate("a", "debug", "bundle", filepath.Join(dir, "bundle"))
	archive, err := gzip.NewReader(strings.NewReader(read(t, dir, "bundle")))
	if err != nil {
		t.Fatal(err)
	}
	bundle, _ := io.ReadAll(archive)
	places := map[string]string{"log": e.logged.String(), "bundle": string(bundle), "snapshot": read(t, dir, "snapshot"), "join": joined, "add": changed}
	for _, command := range []string{"events -o wide", "audit list -o wide", "invitation list", "status", "topology show", "node show berlin/1"} {
		places[command] = e.operate("c", append(strings.Fields(command), "-o", "json")...)
	}
	if !strings.Contains(places["log"], "redeem invitation") || !strings.Contains(places["bundle"], "redeem invitation") {
		t.Error("the log or the bundle lacks the audit line")
	}
	secrets := []string{read(t, dir, "secret"), hubSecret, oldSecret, newSecret, used, open}
	for _, text := range []string{used, open} {
		line, _ := site.Decode(text)
		secrets = append(secrets, string(line.GetCode()))
	}
	for place, text := range places {
		for _, secret := range secrets {
			for _, spelling := range []string{secret, hex.EncodeToString([]byte(secret)), base64.RawStdEncoding.EncodeToString([]byte(secret))} {
				if strings.Contains(text, spelling) {
					t.Errorf("%s has %q", place, spelling)
				}
			}
		}
	}
}

// The first site of a fleet has no neighbour yet, but the topology will give it some.
func TestInvitationAdvisesOnlyIfNoGroupCouldBeLinked(t *testing.T) {
	const nobody = "links the group with nobody"
	e := formInviting(t, `{links: [{group: hub, neighbors: [berlin]}, {group: edge, neighbors: ["*"]}], registration_auth: {type: shared_secret}}`)
	for _, group := range []string{"hub", "berlin", "edge", "rome"} {
		e.says(e.invitation(group), "serves one site", "!"+nobody)
	}
	e.operate("a", e.applying(`{links: [{group: hub, neighbors: [berlin]}], registration_auth: {type: shared_secret}}`)...)
	e.says(e.invitation("berlin"), "!"+nobody)
	e.says(e.invitation("rome"), nobody)
}
