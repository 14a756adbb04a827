//go:build compat

package compat_test

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/observer"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

var (
	writer  = flag.String("store.binaries", "", "TestStore runs the slim-cp in this folder")
	archive = flag.String("store.archive", "", "TestStore writes this file; secrets are encrypted if its name says so")
	given   = flag.String("store.from", "", "TestStore takes the data from this archive, which the same slim-cp wrote")
)

// An archive in testdata/stored has these files.
const (
	dataDir      = "data"
	snapshotFile = "saved.snapshot"
	fleetFile    = "fleet.yaml" // the configuration without listeners and cluster
	factsFile    = "facts.txt"  // what the writer listed
	namesFile    = "names.txt"  // names, their rules and drained nodes, which writers list from schema 5 on
	sitesFile    = "sites.json" // a siteState, from schema 6 on
	savedFile    = "saved.txt"  // lost services, counts of evictions and hubs with mTLS, from schema 7 on
	contextsFile = "contexts.yaml"
)

// timeless keeps nodes from departing, so that an archive says the same in ten years.
const timeless = "sessions: {failover_grace: 50y, departure_grace: 50y, replica_grace: 50y, detached_grace: 50y, node_retention: 50y, shutdown_delay: 0s}\n"

// The secret of the first group is in Raft's snapshot, that of the second in the log behind it.
var secretGroups = []string{"berlin", "paris"}

func secretOf(group string) string { return "secret-of-" + group + "-0123456789abcdefghijklmnop" }

func TestCompatStoredData(t *testing.T) {
	t.Parallel()
	archives, _ := filepath.Glob("testdata/stored/*.tar.gz")
	if len(archives) < 13 {
		t.Fatalf("want an archive of each of twelve formats and one with encrypted secrets, have %v", archives)
	}
	for _, archive := range archives {
		t.Run(filepath.Base(archive), func(t *testing.T) {
			dir := t.TempDir()
			tar(t, "-xzf", archive, "-C", dir)
			var format int
			_, err := fmt.Sscanf(filepath.Base(archive), "%d-", &format)
			must.Succeed(t, err)
			whole := func(t *testing.T, r *process.Replica, restored bool) {
				t.Helper()
				wantListed(t, read(t, dir, factsFile), facts(t, r))
				if format >= 5 {
					wantListed(t, read(t, dir, namesFile), nameFacts(t, r))
				}
				if format >= 6 {
					wantSites(t, r, read(t, dir, sitesFile), restored)
				}
				if format >= 7 {
					wantListed(t, read(t, dir, savedFile), savedFacts(t, r))
				}
			}
			restores := func(file string) func(*testing.T) {
				return func(t *testing.T) {
					r := process.StartMember(t, present(t), process.Member{Name: "cp-1", YAML: read(t, dir, fleetFile)})
					r.MustOperate(t, "cluster", "init")
					r.WaitStdout(t, process.StartedLine, commandTime)
					r.MustOperate(t, "snapshot", "restore", "--force", file)
					whole(t, r, true)
					wantSecrets(t, r, secretsIn(filepath.Base(archive)))
				}
			}
			// This comes first, since a replica on the data directory may replace these files.
			if scheduled, _ := filepath.Glob(filepath.Join(dir, dataDir, "saved", "*.snapshot")); len(scheduled) > 0 {
				part(t, "scheduled snapshot", restores(slices.Max(scheduled)))
			}
			part(t, "data directory", func(t *testing.T) {
				r := process.StartMember(t, present(t), process.Member{Name: "cp-1", DataDir: filepath.Join(dir, dataDir), YAML: read(t, dir, fleetFile)})
				whole(t, r, false)
				if format >= 12 { // A restore keeps the lineage of the cluster, so only the data directory has it.
					wantListed(t, read(t, dir, lineageFile), lineageFacts(t, r))
				}
				r.MustOperate(t, "cluster", "finalize-upgrade")
				r.Stop(t)
				r.Start(t)
				whole(t, r, false)
				wantSecrets(t, r, secretsIn(filepath.Base(archive)))
			})
			part(t, "snapshot", restores(filepath.Join(dir, snapshotFile)))
			if _, err := os.Stat(filepath.Join(dir, contextsFile)); err == nil {
				part(t, "contexts file", func(t *testing.T) { wantContexts(t, dir) })
			}
			if format >= 7 {
				part(t, "generated directory", func(t *testing.T) { wantGenerated(t, archive, false) })
				part(t, "snapshot of the generated cluster", func(t *testing.T) { wantGenerated(t, archive, true) })
			}
			if format >= 8 {
				part(t, "directory with two hubs", func(t *testing.T) { wantTwoHubs(t, archive, false) })
				part(t, "snapshot with two hubs", func(t *testing.T) { wantTwoHubs(t, archive, true) })
				part(t, "directory for Kubernetes", func(t *testing.T) { wantKubernetes(t, filepath.Join(dir, kubernetesDir)) })
			}
			if format >= 9 {
				part(t, "directory with a guard", func(t *testing.T) { wantGuarded(t, archive, false) })
				part(t, "snapshot with a guard", func(t *testing.T) { wantGuarded(t, archive, true) })
				part(t, "directory with port 443", func(t *testing.T) { wantLowPort(t, filepath.Join(dir, lowPortDir)) })
			}
			if format >= 10 {
				part(t, "directory with unreachable hubs", func(t *testing.T) { wantHoldsKept(t, archive, false) })
				part(t, "snapshot with unreachable hubs", func(t *testing.T) { wantHoldsKept(t, archive, true) })
			}
			if format >= 11 {
				part(t, "directory with copied hubs", func(t *testing.T) { wantCopiesKept(t, archive, false) })
				part(t, "snapshot with copied hubs", func(t *testing.T) { wantCopiesKept(t, archive, true) })
			}
		})
	}
}

func wantListed(t *testing.T, stored string, got []string) {
	t.Helper()
	want := strings.FieldsFunc(stored, func(r rune) bool { return r == '\n' })
	for _, fact := range slices.Concat(want, got) {
		if was, is := slices.Contains(want, fact), slices.Contains(got, fact); was != is {
			t.Errorf("%s: stored: %t, listed: %t", fact, was, is)
		}
	}
}

// part runs a subtest, and names the break however that fails.
func part(t *testing.T, name string, test func(*testing.T)) {
	t.Helper()
	if !t.Run(name, test) {
		t.Errorf("BREAK in stored data: the %s of %s does not open whole", name, filepath.Base(t.Name()))
	}
}

// wantContexts has the file read and written again, after which it must have all its lines.
func wantContexts(t *testing.T, dir string) {
	t.Helper()
	before := read(t, dir, contextsFile)
	contextCommand(t, present(t), dir, "use prod")
	after := read(t, dir, contextsFile)
	for line := range strings.Lines(before) {
		if !strings.Contains(after, line) {
			t.Errorf("the contexts file has lost %q", line)
		}
	}
}

func contextCommand(t *testing.T, binaries process.Binaries, dir, args string) {
	t.Helper()
	if code, _, stderr := process.Run(t, process.Spec{
		Name: "slim-cp context", Path: binaries.Path("slim-cp"), Args: strings.Fields("context " + args),
		Env: []string{"SLIM_CP_CONTEXTS_FILE=" + filepath.Join(dir, contextsFile)},
	}, commandTime); code != 0 {
		t.Fatalf("slim-cp context %s: %s", args, stderr)
	}
}

// wantSecrets registers a node with each secret, and so shows that it can be decrypted.
func wantSecrets(t *testing.T, r *process.Replica, secrets []groupSecret) {
	t.Helper()
	for i, secret := range secrets {
		id := fmt.Sprint("n", i)
		node, err := simulator.NewNetwork(simulator.NetworkOptions{}).NewNode(simulator.NodeOptions{
			ID: id, Group: secret.group, Endpoint: id + ".internal:46357", Servers: []simulator.Server{{r.Southbound}}, Retries: simulator.ShortRetries,
			Credentials: func() string {
				token := fmt.Sprintf("%s/%s_AbCdEf12:%d:%s:", secret.group, id, time.Now().Unix(), rand.Text())
				mac := hmac.New(sha256.New, []byte(secret.value))
				mac.Write([]byte(token))
				return token + ":" + base64.RawURLEncoding.EncodeToString(mac.Sum(nil))
			},
		})
		must.Succeed(t, err)
		t.Cleanup(node.Kill)
		must.Succeed(t, node.Start())
		// The node itself cannot tell: a replica that cannot judge it answers provisionally.
		observer.Dial(t, r.Northbound).WaitConnected(t, node.ID())
	}
}

// facts lists the state, but for what a start rightly changes: times and who is connected.
func facts(t *testing.T, r *process.Replica) []string {
	t.Helper()
	return observedFacts(t, observer.Dial(t, r.Northbound))
}

func observedFacts(t *testing.T, o *observer.Observer) (lines []string) {
	t.Helper()
	observer.Eventually(t, "the lists", func(ctx context.Context) error {
		nodes, nodesErr := o.Nodes(ctx)
		links, linksErr := o.Links(ctx)
		routes, routesErr := o.Routes(ctx, "", "")
		segments, segmentsErr := o.API().ListSegments(ctx, &controlplanepb.SegmentListRequest{})
		groups, groupsErr := o.API().ListDomains(ctx, &controlplanepb.ListDomainsRequest{})
		lines = nil
		add := func(words ...any) { lines = append(lines, strings.TrimSpace(fmt.Sprintln(words...))) }
		for _, node := range nodes {
			for _, connection := range node.GetConnections() {
				add("node", node.GetId(), connection.GetEndpoint(), connection.GetExternalEndpoint())
			}
		}
		for _, link := range links {
			add("link", link.GetLinkId(), link.GetSourceNodeId(), link.GetDestNodeId(), link.GetDestEndpoint())
		}
		for _, route := range slices.DeleteFunc(routes, observer.Deleted) {
			add("route", observer.NameOf(route.GetName()), observer.InstanceOf(route.GetName()), route.GetSourceNodeId(), route.GetDestNodeId(), route.GetLinkId())
		}
		for _, segment := range segments.GetSegments() {
			add("segment", segment.GetName())
			for _, edge := range segment.GetEdges() {
				add("edge", segment.GetName(), edge.GetDomainA(), edge.GetDomainB())
			}
		}
		for _, group := range groups.GetDomains() {
			add("group", group.GetDomainName())
		}
		return errors.Join(nodesErr, linksErr, routesErr, segmentsErr, groupsErr)
	})
	slices.Sort(lines)
	return lines
}

// nameFacts lists what schema 5 adds to the state. It reads the commands' JSON, so that this
// file also compiles in a commit that lacks the calls.
func nameFacts(t *testing.T, r *process.Replica) (lines []string) {
	t.Helper()
	type groups struct{ Groups []string }
	var printed struct {
		Names []struct {
			Name, Rule, Refusal string
			Nodes               []string
		}
		Nodes  []struct{ ID string }
		Config struct {
			Names struct {
				Rules []struct {
					Match            string
					Announce, Export *groups
					Nearest          bool
				}
			}
		}
	}
	ask(t, r, &printed, "name", "list")
	ask(t, r, &printed, "node", "list")
	ask(t, r, &printed, "topology", "show")
	for _, name := range printed.Names {
		slices.Sort(name.Nodes)
		lines = append(lines, fmt.Sprintf("name %s %v rule=%s refused=%t", name.Name, name.Nodes, name.Rule, name.Refusal != ""))
	}
	for _, rule := range printed.Config.Names.Rules {
		lines = append(lines, fmt.Sprintf("rule %s announce=%v export=%v nearest=%t", rule.Match, rule.Announce, rule.Export, rule.Nearest))
	}
	for _, node := range printed.Nodes {
		var shown struct{ Drain map[string]any }
		if ask(t, r, &shown, "node", "show", node.ID); len(shown.Drain) > 0 {
			lines = append(lines, "drained "+node.ID)
		}
	}
	slices.Sort(lines)
	return lines
}

// ask decodes the JSON of a command.
func ask(t *testing.T, r *process.Replica, into any, args ...string) {
	t.Helper()
	must.Succeed(t, json.Unmarshal([]byte(r.MustOperate(t, append(args, "-o", "json")...)), into))
}

// writeFacts notes what the writer of an archive lists, and returns the names of those files.
func writeFacts(t *testing.T, r *process.Replica, dir string) (files []string) {
	t.Helper()
	add := func(name, content string) {
		write(t, dir, name, content)
		files = append(files, name)
	}
	add(factsFile, strings.Join(facts(t, r), "\n"))
	schema := r.Status(t).GetSchema()
	if schema >= 5 {
		add(namesFile, strings.Join(nameFacts(t, r), "\n"))
	}
	if schema >= 6 {
		text, err := json.MarshalIndent(listSites(t, r), "", " ")
		must.Succeed(t, err)
		add(sitesFile, string(text))
	}
	if schema >= 7 {
		add(savedFile, strings.Join(savedFacts(t, r), "\n"))
	}
	if schema >= 12 {
		add(lineageFile, strings.Join(lineageFacts(t, r), "\n"))
	}
	return files
}

// storeGiven adds the facts to data that was made by other steps than those of TestStore.
// The writer lists them from a copy, so that the data stays as it was.
func storeGiven(t *testing.T) {
	t.Helper()
	dir, copied := t.TempDir(), t.TempDir()
	tar(t, "-xzf", *given, "-C", dir)
	tar(t, "-xzf", *given, "-C", copied)
	r := process.StartMember(t, process.Binaries(*writer), process.Member{Name: "cp-1", DataDir: filepath.Join(copied, dataDir), YAML: read(t, dir, fleetFile)})
	args := []string{"--owner=0", "--group=0", "--sort=name", "-czf", *archive, "-C", dir, dataDir, snapshotFile, fleetFile, contextsFile}
	if _, err := os.Stat(filepath.Join(dir, generatedDir)); err == nil {
		args = append(args, generatedDir)
	}
	if _, err := os.Stat(filepath.Join(dir, twoHubsDir)); err == nil {
		hubs := startGenerated(t, process.Binaries(*writer), filepath.Join(copied, twoHubsDir))
		write(t, filepath.Join(dir, twoHubsDir), factsFile, strings.Join(hubs.facts(t), "\n"))
		args = append(args, twoHubsDir, kubernetesDir)
	}
	if _, err := os.Stat(filepath.Join(dir, guardedDir)); err == nil {
		guarded := startGenerated(t, process.Binaries(*writer), filepath.Join(copied, guardedDir))
		write(t, filepath.Join(dir, guardedDir), factsFile, strings.Join(guarded.guardedFacts(t), "\n"))
		args = append(args, guardedDir, lowPortDir)
	}
	if _, err := os.Stat(filepath.Join(dir, heldDir)); err == nil {
		held := startGenerated(t, process.Binaries(*writer), filepath.Join(copied, heldDir))
		write(t, filepath.Join(dir, heldDir), factsFile, strings.Join(held.heldFacts(t), "\n"))
		args = append(args, heldDir)
	}
	if _, err := os.Stat(filepath.Join(dir, copiedDir)); err == nil {
		storeCopied(t, filepath.Join(dir, copiedDir))
		args = append(args, copiedDir)
	}
	tar(t, append(args, writeFacts(t, r, dir)...)...)
}

// TestStore makes an archive with the binary of a commit.
func TestStore(t *testing.T) {
	if *writer == "" {
		t.Skip("record.sh runs this")
	}
	if *given != "" {
		storeGiven(t)
		return
	}
	binaries, dir, keys := process.Binaries(*writer), t.TempDir(), ""
	if strings.Contains(*archive, "encrypted") {
		keys = "encryption: {keys: [" + base64.StdEncoding.EncodeToString([]byte("a key for the stored test data..")) + "]}\n"
		contextCommand(t, binaries, dir, "add prod --server cp-1:50051,cp-2:50051 --token-file /etc/token --tls.ca_file /etc/ca.pem --tls.cert_file /etc/cert.pem --tls.key_file /etc/key.pem")
		contextCommand(t, binaries, dir, "add lab --server lab:50051 --basic-auth-creds user:password --tls.insecure_skip_verify")
	}
	fleet := timeless + withSecrets + keys
	must.Succeed(t, os.WriteFile(filepath.Join(dir, fleetFile), []byte(fleet), 0o600))
	r := process.NewMember(t, binaries, process.Member{Name: "cp-1", DataDir: filepath.Join(dir, dataDir)})
	configure := func(yaml string) {
		r.Member.YAML = yaml
		text := r.Member.Config()
		if !strings.Contains(read(t, *writer, "slim-cp"), "/readyz") { // format 1 had no admin listener
			text = regexp.MustCompile(`(?m)^admin:.*`).ReplaceAllString(text, "")
		}
		must.Succeed(t, os.WriteFile(r.Config(), []byte(text), 0o600))
	}
	configure(timeless + keys)
	r.Start(t)
	r.MustOperate(t, "cluster", "init")
	r.WaitStdout(t, process.StartedLine, commandTime)
	r.MustOperate(t, "segment", "add", "tenant-é")
	startFleet(t, r)
	// The simulated nodes have no secrets, so secrets are turned on once they are registered.
	configure(fleet)
	r.MustOperate(t, "topology", "apply", "--config", r.Config())
	r.MustOperate(t, "group", "add", secretGroups[0], secretOf(secretGroups[0]))
	// A restore makes Raft write a snapshot of its own.
	early := filepath.Join(t.TempDir(), "early")
	r.MustOperate(t, "snapshot", "save", early)
	r.MustOperate(t, "snapshot", "restore", early)
	r.MustOperate(t, "group", "add", secretGroups[1], secretOf(secretGroups[1]))
	r.MustOperate(t, "link", "add", "berlin", "paris", "--segment", "tenant-é")
	t.Log(r.MustOperate(t, "snapshot", "save", filepath.Join(dir, snapshotFile)))
	writeFacts(t, r, dir)
	r.Stop(t)
	tar(t, "--owner=0", "--group=0", "--sort=name", "-czf", *archive, "-C", dir, ".")
}

func waitDelivery(t *testing.T, r *process.Replica, fleet *simulator.Fleet) {
	t.Helper()
	eventually(t, "messages to arrive", func() bool {
		return len(fleet.Network.MatrixFrom(simulator.OneNode).Complete(simulator.Everything)) == 0
	})
	r.MustOperate(t, "status", "--wait")
}

var eventually = observer.Wait.UntilTrue

func tar(t *testing.T, args ...string) {
	t.Helper()
	if code, _, stderr := process.Run(t, process.Spec{Name: "tar", Path: "tar", Args: args}, commandTime); code != 0 {
		t.Fatalf("tar %v: %s", args, stderr)
	}
}

func write(t *testing.T, dir, name, content string) {
	t.Helper()
	must.Succeed(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
}

func read(t *testing.T, dir, name string) string {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(dir, name))
	must.Succeed(t, err)
	return string(content)
}
