//go:build console

package console_test

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

var pictures = flag.String("pictures", "", "folder for screenshots")

const browserTime = 5 * time.Minute

func build(t *testing.T) process.Binaries {
	t.Helper()
	binaries, err := process.Build()
	if err != nil {
		t.Fatal(err)
	}
	return binaries
}

func startFleet(t *testing.T, r *process.Replica, options simulator.FleetOptions) *simulator.Fleet {
	t.Helper()
	r.WaitStdout(t, process.StartedLine, time.Minute)
	options.Node = simulator.NodeOptions{Servers: []simulator.Server{{r.Southbound}}, Retries: simulator.ShortRetries}
	fleet, err := simulator.NewFleet(options)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(fleet.Close)
	if err := cmp.Or(fleet.Start(), fleet.WaitRegistered(t.Context())); err != nil {
		t.Fatal(err)
	}
	return fleet
}

func findChromium(t *testing.T) string {
	t.Helper()
	chromium, err := exec.LookPath(cmp.Or(os.Getenv("CHROMIUM"), "chromium"))
	if err != nil {
		t.Fatalf("install Chromium, or name it in CHROMIUM: %v", err)
	}
	return chromium
}

// browse plays a scenario of browser.mjs. It takes each step when the scenario asks for the next.
func browse(t *testing.T, r *process.Replica, scenario string, steps ...func()) {
	t.Helper()
	browser := process.Start(t, process.Spec{Name: "browser", Path: "node", Args: []string{"browser.mjs", findChromium(t), "http://" + r.Admin, scenario, *pictures}})
	for i, step := range steps {
		browser.WaitStdout(t, fmt.Sprint("step ", i+1), browserTime)
		step()
	}
	if code := browser.Wait(t, browserTime); code != 0 {
		t.Fatalf("exit code %d", code)
	}
	t.Log(browser.Text(process.Stdout))
}

func TestConsoleOfThreeGroups(t *testing.T) {
	member := func(name, snapshots string) process.Member {
		return process.Member{
			Name: name, YAML: `topology: {links: [{group: "*", neighbors: ["*"]}]}`,
			Section: fmt.Sprintf("insecure: true, autopilot: {stabilization_time: 300ms}, snapshots: {interval: 2s, path: %q}", snapshots),
		}
	}
	saved := filepath.Join(t.TempDir(), "saved")
	replicas := process.Form(t, build(t), member("cp-1", t.TempDir()), member("cp-2", t.TempDir()), member("cp-3", saved))
	fleet := startFleet(t, replicas[1], simulator.FleetOptions{Groups: 3, NodesPerGroup: 2, Names: 2})
	browse(t, replicas[1], "small",
		fleet.Node("group-3/node-2").Kill,
		func() { fleet.Node("group-1/node-1").Announce(simulator.InstanceName("<img src=x>", "\u202e", "app")) },
		func() { damageAndRestart(t, replicas[2]) },
		func() { replaceByFile(t, saved) },
		func() { replicas[0].Kill(t) },
		func() { replicas[2].Kill(t) },
		func() { replicas[1].Kill(t) },
		func() { replicas[1].Launch(t) })
}

// damageAndRestart cuts a replica's log short. The replica sets its files aside and exits, and joins again at its next start.
func damageAndRestart(t *testing.T, r *process.Replica) {
	t.Helper()
	r.Kill(t)
	must.Succeed(t, os.Truncate(filepath.Join(r.Member.DataDir, "raft.db"), 100))
	r.Launch(t)
	r.Wait(t, time.Minute)
	r.Start(t)
}

// replaceByFile makes a folder unusable. Its replica may make it again in between, so that is tried until it holds.
func replaceByFile(t *testing.T, folder string) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; {
		err := errors.Join(os.RemoveAll(folder), os.WriteFile(folder, nil, 0o600))
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}

// The nodes of "slim-cp dev" have real sidecars. The desk has a network of its own, so the browser runs there too.
func TestConsoleShowsSidecars(t *testing.T) {
	desk := process.NewDesk(t, build(t).Path("slim-cp"))
	dev, _ := desk.Dev(t, "--groups 2")
	origin := regexp.MustCompile(`(http://[\d.:]+)/console/`).FindStringSubmatch(dev.Text(process.Stdout))
	if origin == nil {
		t.Fatal("it prints no address of the console")
	}
	writeBrowser(t, desk, "sidecars")
	desk.Start(t, `env VERSION="$("$CP" version -o name)" ./browser `+origin[1]).Wait(t, browserTime)
	if said := desk.Run(t, "cat browser.log"); !strings.HasSuffix(said, "exit code 0\n") {
		t.Fatal(said)
	}
}

// Five linked hubs have 59 groups each: 2,100 nodes in all.
func TestConsoleOfThreeHundredGroups(t *testing.T) {
	topology := "topology:\n links:"
	for g := 1; g <= 300; g++ {
		topology += fmt.Sprintf("\n - {group: group-%d, neighbors: [group-%d]}", g, g%5+1)
	}
	r := process.StartReplica(t, build(t), topology)
	fleet := startFleet(t, r, simulator.FleetOptions{Groups: 300, NodesPerGroup: 7})
	for _, node := range fleet.Nodes()[:10] {
		node.Announce(simulator.FleetName(node.Group(), 1))
	}
	r.MustOperate(t, "status", "--wait", "--strict=false", "--timeout", "55s") // Some of its paths are too long.
	browse(t, r, "large", kill(fleet, "group-42", "group-118/node-7"))
}

func kill(fleet *simulator.Fleet, groupsOrNodes ...string) func() {
	return func() {
		for _, node := range fleet.Nodes() {
			if slices.Contains(groupsOrNodes, node.Group()) || slices.Contains(groupsOrNodes, node.ID()) {
				node.Kill()
			}
		}
	}
}

func TestConsolePages(t *testing.T) {
	r := process.StartReplica(t, build(t), `topology:
  segments:
    - {name: east, links: [{group: group-1, neighbors: [group-2]}]}
    - {name: west, links: [{group: group-1, neighbors: [group-3, group-4]}]}
names:
  rules:
    - {match: "acme/pay/*", announce: [group-1, group-2], prefer: nearest}
    - {match: "acme/pay/api", min_instances: 2}
    - {match: "acme/internal/db", announce: [group-1], export: [], min_instances: 1}
    - {match: "platform/*/*", announce: ["*"]}`)
	fleet := startFleet(t, r, simulator.FleetOptions{Groups: 4, NodesPerGroup: 2, Names: 2})
	for _, id := range []string{"group-1/node-1", "group-2/node-2", "group-3/node-1"} {
		fleet.Node(id).Announce(simulator.InstanceName("acme", "pay", "api"))
	}
	fleet.Node("group-1/node-1").Announce(simulator.InstanceName("acme", "internal", "db"))
	fleet.Node("group-1/node-1").Announce(simulator.InstanceName("<img src=x>", "\u202e\x1b", "a?b#c&d"))
	r.MustOperate(t, "status", "--wait")
	r.MustOperate(t, "node", "drain", "group-1/node-2")
	browse(t, r, "pages", kill(fleet, "group-4"))
}

func TestConsoleOfAMeshOfForty(t *testing.T) {
	r := process.StartReplica(t, build(t), `topology: {links: [{group: "*", neighbors: ["*"]}]}`)
	fleet := startFleet(t, r, simulator.FleetOptions{Groups: 40, NodesPerGroup: 2, Names: 1})
	browse(t, r, "mesh", kill(fleet, "group-17", "group-31/node-2"))
}

func TestConsoleOfAStarOfThreeHundred(t *testing.T) {
	r := process.StartReplica(t, build(t), `topology: {links: [{group: group-1, neighbors: ["*"]}]}`)
	fleet := startFleet(t, r, simulator.FleetOptions{Groups: 300, NodesPerGroup: 1})
	r.MustOperate(t, "status", "--wait", "--timeout", "55s")
	browse(t, r, "star", kill(fleet, "group-42"))
}

func TestConsoleOfTwoHubs(t *testing.T) {
	r := process.StartReplica(t, build(t), `topology: {links: [{group: group-1, neighbors: ["*"]}, {group: group-2, neighbors: ["*"]}]}`)
	onlyHubsAreDialled := func(node *simulator.NodeOptions) {
		if node.Group != "group-1" && node.Group != "group-2" {
			node.ExternalEndpoint = ""
		}
	}
	fleet := startFleet(t, r, simulator.FleetOptions{Groups: 5, NodesPerGroup: 1, Adjust: onlyHubsAreDialled})
	failBackInTwoSteps(t, r)
	browse(t, r, "hubs", func() { r.MustOperate(t, "node", "drain", "group-1/node-1") }, kill(fleet, "group-1"),
		func() { r.MustOperate(t, "node", "forget", "group-1/node-1") })
}

// failBackInTwoSteps moves the routes to the second hub and back. One site follows late, as when the links of a
// hub that returns come up one by one.
func failBackInTwoSteps(t *testing.T, r *process.Replica) {
	t.Helper()
	linkFirstHubWith := func(neighbors string) []string {
		file := filepath.Join(t.TempDir(), "fleet.yaml")
		topology := `topology: {links: [{group: group-1, neighbors: [` + neighbors + `]}, {group: group-2, neighbors: ["*"]}]}`
		must.Succeed(t, os.WriteFile(file, []byte(topology), 0o600))
		return []string{"topology", "apply", "--force", file}
	}
	for _, command := range [][]string{
		{"node", "drain", "group-1/node-1"}, linkFirstHubWith("group-3, group-4"),
		{"node", "undrain", "group-1/node-1"}, linkFirstHubWith(`"*"`),
	} {
		r.MustOperate(t, "status", "--wait", "--strict=false")
		r.MustOperate(t, command...)
	}
}

// The replica only serves the page, since the browser has its own answers.
func TestConsoleShowsTraffic(t *testing.T) {
	r := process.StartReplica(t, build(t), "")
	r.WaitStdout(t, process.StartedLine, time.Minute)
	browse(t, r, "traffic")
}

func TestARefreshTakesNothingFromTheUser(t *testing.T) {
	r := process.StartReplica(t, build(t), "")
	r.WaitStdout(t, process.StartedLine, time.Minute)
	browse(t, r, "refreshes")
}

func TestConsoleAsksForAToken(t *testing.T) {
	key, encode := strings.Repeat("k", 32), base64.RawURLEncoding.EncodeToString
	for variable, subject := range map[string]string{"TOKEN": "ada", "OPERATOR_TOKEN": "joe"} {
		token := encode([]byte(`{"alg":"HS256"}`)) + "." + encode(fmt.Appendf(nil, `{"sub":%q,"aud":"cp","iss":"id","exp":%d}`, subject, time.Now().Unix()+600))
		mac := hmac.New(sha256.New, []byte(key))
		mac.Write([]byte(token))
		t.Setenv(variable, token+"."+encode(mac.Sum(nil)))
	}
	auth := "auth: {type: jwt, claims: {audience: [cp], issuer: id}, key: {type: decoding, algorithm: HS256, key: {data: " + key + "}}}"
	roles := ", roles: {reader: {names: [ada]}, operator: {names: [joe]}}"
	browse(t, process.StartMember(t, build(t), process.Member{Name: "cp-1", TLS: "{insecure: true}, " + auth + roles, SouthboundTLS: "{insecure: true}"}), "token")
}
