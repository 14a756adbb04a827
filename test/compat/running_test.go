//go:build compat

package compat_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/internal/telemetry/metrics"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	"github.com/slim-cp/slim-cp/test/compat"
	"github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/observer"
	"github.com/slim-cp/slim-cp/test/rig/process"
	"github.com/slim-cp/slim-cp/test/rig/scrape"
)

const (
	commandTime = time.Minute
	quickStop   = "sessions: {shutdown_delay: 0s}\n"
	withSecrets = "topology: {registration_auth: {type: shared_secret}}\n"
)

var build = sync.OnceValues(process.Build)

func present(t *testing.T) process.Binaries {
	t.Helper()
	binaries, err := build()
	must.Succeed(t, err)
	return binaries
}

// startFleet gives a replica three groups in a row, and returns when they are linked.
func startFleet(t *testing.T, r *process.Replica) *simulator.Fleet {
	t.Helper()
	r.MustOperate(t, "link", "add", "group-1", "group-2")
	r.MustOperate(t, "link", "add", "group-2", "group-3")
	fleet, err := simulator.NewFleet(simulator.FleetOptions{
		Groups: 3, NodesPerGroup: 2, Names: 2,
		Node: simulator.NodeOptions{Servers: []simulator.Server{{r.Southbound}}},
	})
	must.Succeed(t, err)
	t.Cleanup(fleet.Close)
	must.Succeed(t, fleet.Start())
	waitDelivery(t, r, fleet)
	return fleet
}

func TestCompatMetrics(t *testing.T) {
	t.Parallel()
	issuer := authority.New(t)
	r := process.Form(t, present(t), process.Member{
		Name: "cp-1", YAML: quickStop,
		Section: fmt.Sprintf("tls: {source: %s, client_ca: {type: file, path: %q}}", issuer.Issue(t, "cp-1"), issuer.CA()),
	})[0]
	r.WaitStdout(t, process.StartedLine, commandTime)
	surface := metricsAt(t, r.Admin)
	// A scrape has some metrics of Raft only while there is a peer to send to.
	for _, metric := range metrics.RaftMetrics {
		surface.Add(metric.Exported(), "type="+metric.Type)
	}
	surface.Keeps(t, "metrics")
}

// A sidecar without a node has all its metrics, and connects to nobody.
func TestCompatSidecarMetrics(t *testing.T) {
	t.Parallel()
	binaries, admin, dir := present(t), freeAddress(t), t.TempDir()
	write(t, dir, "sidecar.yaml", fmt.Sprintf("auth: {type: shared_secret, secret: %s}\nlinks: {mtls: true, listen: %q, node: %q}\n",
		secretOf("hub"), freeAddress(t), freeAddress(t)))
	process.Start(t, process.Spec{Name: "sidecar", Path: binaries.Path("slim-cp"), Args: []string{
		"sidecar", "--config", filepath.Join(dir, "sidecar.yaml"), "--dir", t.TempDir(), "--server", freeAddress(t), "--listen", freeAddress(t), "--admin", admin,
	}})
	metricsAt(t, admin).Keeps(t, "sidecar-metrics")
}

func metricsAt(t *testing.T, admin string) compat.Surface {
	t.Helper()
	var scraped scrape.Scrape
	eventually(t, "the metrics", func() (ok bool) {
		scraped, ok = scrape.Get(t, admin)
		return ok
	})
	parser := expfmt.NewTextParser(model.LegacyValidation)
	families, err := parser.TextToMetricFamilies(strings.NewReader(scraped.Text))
	must.Succeed(t, err)
	surface := compat.Surface{}
	for name, family := range families {
		if strings.HasPrefix(name, metrics.Namespace+"_") {
			surface.Add(name, "type="+strings.ToLower(family.GetType().String()))
			for _, label := range family.GetMetric()[0].GetLabel() {
				surface.Add(name, "label="+label.GetName())
			}
		}
	}
	return surface
}

// shell runs commands with "--output json" in one folder, and notes their exit codes and the
// shapes of what they print.
type shell struct {
	binaries process.Binaries
	dir      string
	surface  compat.Surface
}

// spec replaces each $ in a command line by the next value, which differs from run to run.
func (s shell) spec(r *process.Replica, line string, values ...string) process.Spec {
	for _, value := range values {
		line = strings.Replace(line, "$", value, 1)
	}
	words := strings.Fields(line + " --output json")
	return process.Spec{Name: line, Path: s.binaries.Path(words[0]), Args: words[1:], Dir: s.dir, LogLines: 1, Env: []string{
		"HOME=" + s.dir, "XDG_CONFIG_HOME=" + s.dir, "SLIM_CP_SERVER=" + r.Northbound, "SLIMCTL_COMMON_OPTS_SERVER=" + r.Northbound,
	}}
}

func (s shell) run(t *testing.T, r *process.Replica, line string, values ...string) {
	t.Helper()
	code, stdout, _ := process.Run(t, s.spec(r, line, values...), commandTime)
	s.surface.Add(line, fmt.Sprint("exit=", code))
	s.note(line, stdout)
}

// await is run for a command that may end otherwise at first. It notes only the run with this exit code.
func (s shell) await(t *testing.T, r *process.Replica, want int, line string) {
	t.Helper()
	eventually(t, fmt.Sprintf("exit code %d of %s", want, line), func() bool {
		code, stdout, _ := process.Run(t, s.spec(r, line), commandTime)
		if code == want {
			s.surface.Add(line, fmt.Sprint("exit=", code))
			s.note(line, stdout)
		}
		return code == want
	})
}

// omit takes back what was noted of a command below a path, for parts that differ from run to run.
func (s shell) omit(line, path string) {
	s.surface[line] = slices.DeleteFunc(s.surface[line], func(property string) bool { return strings.HasPrefix(property, path) })
}

// follow notes the first document of a command that does not end, after a change.
func (s shell) follow(t *testing.T, r *process.Replica, line string) {
	t.Helper()
	p := process.Start(t, s.spec(r, line))
	api := observer.Dial(t, r.Northbound).API()
	eventually(t, line, func() bool {
		_, err := api.AddSegment(t.Context(), &controlplanepb.AddSegmentRequest{Name: "followed"})
		must.Succeed(t, err)
		_, err = api.RemoveSegment(t.Context(), &controlplanepb.RemoveSegmentRequest{Name: "followed"})
		must.Succeed(t, err)
		return strings.Contains(p.Text(process.Stdout), "\n}")
	})
	p.Kill(t)
	s.note(line, p.Text(process.Stdout))
}

// serve notes the document that a command prints before it serves until Ctrl-C.
func (s shell) serve(t *testing.T, r *process.Replica, line string, values ...string) {
	t.Helper()
	p := process.Start(t, s.spec(r, line, values...))
	eventually(t, line, func() bool { return strings.Contains(p.Text(process.Stdout), "\n}") })
	p.Kill(t)
	s.note(line, p.Text(process.Stdout))
}

// note adds nothing for an output that is not JSON, so all that was promised is reported.
func (s shell) note(line, output string) {
	var document any
	if json.NewDecoder(strings.NewReader(output)).Decode(&document) == nil {
		s.surface.Add(line, shape("", document)...)
	}
}

var enumValue = regexp.MustCompile(`^[A-Z_]+$`)

// shape returns "PATH=TYPE" for each leaf of a document. Scripts compare enum values, so
// these stand in place of their type.
func shape(path string, document any) (leaves []string) {
	switch value := document.(type) {
	case map[string]any:
		for key, item := range value {
			leaves = append(leaves, shape(path+"."+key, item)...)
		}
		return leaves
	case []any:
		for _, item := range value {
			leaves = append(leaves, shape(path+"[]", item)...)
		}
		return append(leaves, path+"=list")
	case float64:
		return []string{path + "=number"}
	case string:
		if enumValue.MatchString(value) {
			return []string{path + "=" + value}
		}
	}
	return []string{fmt.Sprintf("%s=%T", path, document)}
}

func TestCompatJSON(t *testing.T) {
	t.Parallel()
	s := shell{binaries: present(t), dir: t.TempDir(), surface: compat.Surface{}}
	// A test that fails shows the output of all its processes, which would bury the breaks.
	if t.Run("commands", s.runAll) && t.Run("nodes and names", s.runNodesAndNames) && t.Run("sites", s.runSites) &&
		t.Run("risks", s.runRisks) && t.Run("hubs", s.runHubs) && t.Run("guard", s.runGuard) {
		s.surface.Keeps(t, "json")
	}
}

func (s shell) runAll(t *testing.T) {
	first := process.StartMember(t, s.binaries, process.Member{Name: "cp-1", YAML: quickStop})
	second := process.StartMember(t, s.binaries, process.Member{Name: "cp-2", YAML: quickStop})
	third := process.StartMember(t, s.binaries, process.Member{Name: "cp-3", YAML: quickStop})
	run := func(lines ...string) {
		for _, line := range lines {
			s.run(t, first, line)
		}
	}
	must.Succeed(t, os.WriteFile(filepath.Join(s.dir, "secrets.yaml"), []byte(quickStop+withSecrets), 0o600))
	must.Succeed(t, os.WriteFile(filepath.Join(s.dir, "wrong.yaml"), []byte("reconciler: {workers: many}\n"), 0o600))

	run("slim-cp cluster init")
	s.run(t, second, "slim-cp cluster join $", first.Cluster)
	third.MustOperate(t, "cluster", "join", first.Cluster)
	startFleet(t, first)
	for _, program := range []string{"slim-cp ", "slimctl controller "} {
		for _, line := range []string{
			"node list", "link list", "route list", "segment list", "group list",
			"segment add s", "link add a b -s s", "link remove a b -s s", "segment remove s",
		} {
			run(program + line)
		}
		// Either node of a group may hold its links.
		for _, node := range []string{"group-2/node-1", "group-2/node-2"} {
			s.run(t, first, program+"route list -n $", node)
			s.run(t, first, program+"connection list -n $", node)
		}
	}
	s.follow(t, first, "slim-cp monitor --no-logs")
	s.follow(t, first, "slim-cp monitor --no-events")
	s.follow(t, first, "slim-cp segment list --watch")
	s.serve(t, first, "slim-cp console --no-browser --admin $", first.Admin)
	run("slim-cp status --wait", "slim-cp cluster status --wait", "slim-cp cluster status --wait --expect-replicas 3",
		"slim-cp audit list", "slim-cp log-level",
		"slim-cp explain link group-1 group-2", "slim-cp explain link group-1 group-3", "slim-cp explain route org/group-3/app-1 group-1",
		"slim-cp debug bundle", "slim-cp snapshot save saved", "slim-cp snapshot inspect saved",
		"slim-cp topology apply -c secrets.yaml --dry-run", "slim-cp topology apply -c secrets.yaml",
		"slim-cp group add g "+secretOf("g"), "slim-cp group remove g",
		"slimctl controller group add g "+secretOf("g"), "slimctl controller group remove g",
		"slimctl controller domain add g "+secretOf("g"), "slimctl controller domain list", "slimctl controller domain remove g")
	run("slim-cp snapshot restore saved", "slim-cp snapshot restore saved --force") // It turns authentication off.
	run("slim-cp cluster finalize-upgrade", "slim-cp cluster demote cp-3", "slim-cp cluster promote cp-3",
		"slim-cp cluster transfer-leader cp-2", "slim-cp cluster remove cp-3", "slim-cp cluster allow cp-3")
	s.run(t, second, "slim-cp cluster leave")
	first.Stop(t)
	s.run(t, first, "slim-cp cluster recover -c $", first.Config())
	run("slim-cp version", "slimctl version", "slim-cp config check wrong.yaml", "slim-cp config explain admin",
		"slim-cp node list --timeout 1s", "slim-cp node list --no-such-flag",
		"slim-cp troubleshoot", "slim-cp troubleshoot a-hub-is-down", "slim-cp troubleshoot no-such-section")
	s.run(t, first, "slim-cp context add c --server $", first.Northbound)
	s.run(t, first, "slim-cp context add d --server $ --token-command true", "https://"+first.Northbound)
	run("slim-cp context use c", "slim-cp context list", "slim-cp context remove c", "slim-cp context remove d")
	run("slim-cp config generate cp-1.example.org cp-2.example.org cp-3.example.org --address slim-cp.example.org",
		"slim-cp config generate", "slim-cp config generate cp-4.example.org --operator alice", "slim-cp config generate --renew",
		"slim-cp config generate --remove cp-4", "slim-cp config generate --renew --dir missing",
		"slim-cp config generate --hubs hub,hub-b", "slim-cp config generate --reader bob", "slim-cp config generate --remove alice",
		"slim-cp config generate --admin carol", "slim-cp config generate --reader dave --dry-run")
	s.run(t, first, "slim-cp config generate --kubernetes --image $ --namespace control --replicas 5 --address slim-cp.example.org --dir pods", "slim-cp:1")
	run("slim-cp config generate --renew --dir pods")
	s.previewImport(t, first)
}

// runNodesAndNames has a replica of its own, because rules and a drain would change what the
// other commands print.
func (s shell) runNodesAndNames(t *testing.T) {
	const rules = `names: {rules: [{match: "org/group-1/*", announce: [group-1], export: [group-2, group-3], prefer: nearest}]}` + "\n"
	r := process.Form(t, s.binaries, process.Member{Name: "cp-1", YAML: quickStop + rules})[0]
	r.WaitStdout(t, process.StartedLine, commandTime)
	fleet := startFleet(t, r)
	for _, line := range []string{
		"name list", "events --kind node", "events --kind name", "events --kind link --state APPLIED", "topology show",
		"status --stale", "status --expect-nodes 7 --expect-groups group-4", "explain route org/group-1/app-1 group-3",
		"snapshot save with-rules", "snapshot restore with-rules --dry-run",
		"topology apply secrets.yaml --dry-run --exit-code", "node show nobody",
		"whoami", "topology apply secrets.yaml --force --if-index 999999",
		"snapshot save one.snapshot", "snapshot archive .", "snapshot archive missing",
	} {
		s.run(t, r, "slim-cp "+line)
	}
	// Either node of a group may hold its links, so each takes its turn.
	for _, node := range []string{"group-2/node-1", "group-2/node-2"} {
		for _, verb := range []string{"show", "drain", "show", "undrain"} {
			s.run(t, r, "slim-cp node "+verb+" $", node)
		}
	}
	// A link that moves is pending only for a moment, and a short-lived state may have no event.
	s.omit("slim-cp node drain $", ".events[].state=PENDING")
	s.omit("slim-cp node show $", ".events[].state=PENDING")
	fleet.Close()
	eventually(t, "the nodes to be gone", func() bool {
		nodes, err := observer.Dial(t, r.Northbound).Nodes(t.Context())
		return err == nil && !slices.ContainsFunc(nodes, func(node *controlplanepb.NodeEntry) bool {
			return node.GetStatus() == controlplanepb.NodeStatus_NODE_STATUS_CONNECTED
		})
	})
	s.run(t, r, "slim-cp node forget group-1/node-1")
	s.run(t, r, "slim-cp group forget group-3")
}

// runRisks has a row of groups that is too long for messages. That risk lasts, and needs no fault.
func (s shell) runRisks(t *testing.T) {
	const groups = 8
	const links = "enforce_node_connection: {groups: {group-1: {timeout: 20000, backoff: 700, keepalive: {timeout: 45s}}}}\n"
	r := process.Form(t, s.binaries, process.Member{Name: "cp-1", YAML: quickStop + links})[0]
	r.WaitStdout(t, process.StartedLine, commandTime)
	for i := 1; i < groups; i++ {
		r.MustOperate(t, "link", "add", fmt.Sprint("group-", i), fmt.Sprint("group-", i+1))
	}
	fleet, err := simulator.NewFleet(simulator.FleetOptions{
		Groups: groups, NodesPerGroup: 1, Names: 1, Node: simulator.NodeOptions{Servers: []simulator.Server{{r.Southbound}}},
	})
	must.Succeed(t, err)
	t.Cleanup(fleet.Close)
	must.Succeed(t, fleet.Start())
	eventually(t, "all names", func() bool {
		var list struct{ Names []any }
		ask(t, r, &list, "name", "list")
		return len(list.Names) == groups
	})
	r.MustOperate(t, "status", "--wait", "--strict=false")
	s.run(t, r, "slim-cp status")
	s.run(t, r, "slim-cp status --strict")
	s.run(t, r, "slim-cp status --strict=false")
	s.run(t, r, "slim-cp topology show")
}

// runHubs drains one of two hubs, which keeps its links.
func (s shell) runHubs(t *testing.T) {
	const groups = 4
	const hubs = `topology: {links: [{group: group-1, neighbors: ["*"]}, {group: group-2, neighbors: ["*"]}]}` + "\n"
	r := process.Form(t, s.binaries, process.Member{Name: "cp-1", YAML: timeless + hubs})[0]
	r.WaitStdout(t, process.StartedLine, commandTime)
	fleet, err := simulator.NewFleet(simulator.FleetOptions{
		Groups: groups, NodesPerGroup: 1, Names: 1, Node: simulator.NodeOptions{Servers: []simulator.Server{{r.Southbound}}},
	})
	must.Succeed(t, err)
	t.Cleanup(fleet.Close)
	must.Succeed(t, fleet.Start())
	waitDelivery(t, r, fleet)
	// The hub is still needed for as long as it has an application of its own.
	s.run(t, r, "slim-cp node drain group-1/node-1")
	fleet.Node("group-1/node-1").Withdraw(simulator.InstanceName("org", "group-1", "app-1"))
	s.await(t, r, 0, "slim-cp node drain group-1/node-1")
	s.omit("slim-cp node drain group-1/node-1", ".events[]") // Events come a moment late.
	s.run(t, r, "slim-cp node undrain group-1/node-1")
}

// previewImport puts a script in the place of slim-cp-import, which takes a minute to compile.
func (s shell) previewImport(t *testing.T, r *process.Replica) {
	t.Helper()
	program, err := os.ReadFile(s.binaries.Path("slim-cp"))
	must.Succeed(t, err)
	s.dir = t.TempDir()
	s.binaries = process.Binaries(s.dir)
	for name, content := range map[string]string{
		"slim-cp":        string(program),
		"slim-cp-import": "#!/bin/sh\necho '[\"segment\",\"default\"]'\necho '[\"link\",\"default\",\"a\",\"b\"]'\n",
		"upstream.db":    "",
		"upstream.yaml":  "database: {type: sqlite, path: upstream.db}\n",
	} {
		// A file that is open for writing while another test forks cannot be run.
		syscall.ForkLock.RLock()
		err := os.WriteFile(filepath.Join(s.dir, name), []byte(content), 0o700)
		syscall.ForkLock.RUnlock()
		must.Succeed(t, err)
	}
	s.run(t, r, "slim-cp import --dry-run -c upstream.yaml")
}
