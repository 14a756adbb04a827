//go:build interop

package interop_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/observer"
	"github.com/slim-cp/slim-cp/test/rig/page"
)

const ledger = "acme/pay/ledger"

// settle returns when the fleet announces so many instances of the ledger, and "status --wait" has
// returned.
func (l *lab) settle(t *testing.T, instances int) {
	t.Helper()
	observer.Eventually(t, fmt.Sprintf("%d instances of %s", instances, ledger), func(context.Context) error {
		listed := l.MustOperate(t, "route", "list", "--all")
		rows := regexp.MustCompile(`(?m)^\s*\* .*`+ledger+`.* (APPLIED|FAILED)`).FindAllString(listed, -1)
		if len(rows) != instances {
			return fmt.Errorf("listed are\n%s", listed)
		}
		return nil
	})
	l.MustOperate(t, "status", "--wait", "--timeout", "30s")
}

// applyRules makes rules active beside a topology, and waits as an operator would.
func (l *lab) applyRules(t *testing.T, topology, names string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "fleet.yaml")
	if err := os.WriteFile(file, []byte(replicaConfig(topology, names)), 0o600); err != nil {
		t.Fatal(err)
	}
	l.MustOperate(t, "topology", "apply", "--force", "--config", file)
	l.MustOperate(t, "status", "--wait", "--timeout", "30s")
}

// call opens sessions to the ledger, all of which must succeed, and returns how many each server got.
func call(t *testing.T, caller *app, sessions int, servers ...*app) []int {
	t.Helper()
	got := make([]int, len(servers))
	for range sessions {
		text := fmt.Sprintf("%s-%d", caller.id, caller.commands)
		caller.send(t, ledger, text)
		for i, server := range servers {
			got[i] += server.received(text)
		}
	}
	return got
}

func startOnEach(t *testing.T, nodes []*node, name func(*node) string) (apps []*app) {
	t.Helper()
	for _, n := range nodes {
		apps = append(apps, startApp(t, n, name(n)))
	}
	return apps
}

func callerOf(n *node) string { return n.group + "/apps/caller" }
func ledgerOf(*node) string   { return ledger }

func TestScenario50ServiceInThreeGroupsOfAMesh(t *testing.T) {
	l := startLab(t, mesh)
	nodes := l.startGroup(t, "a", "b", "c", "d")
	callers, servers := startOnEach(t, nodes, callerOf), startOnEach(t, nodes[:3], ledgerOf)
	l.settle(t, 3)
	for _, caller := range callers {
		call(t, caller, 6)
	}

	l.applyRules(t, mesh, `names: {rules: [{match: "acme/pay/*", prefer: nearest}]}`)
	for i, server := range servers {
		if got := call(t, callers[i], 6, server); got[0] != 6 {
			t.Errorf("%d of 6 calls stayed in group %s", got[0], nodes[i].group)
		}
	}
	call(t, callers[3], 6)
	servers[0].Kill(t)
	l.settle(t, 2)
	call(t, callers[0], 6)
}

func TestScenario51TwinsOfANameGetNoSession(t *testing.T) {
	const chain = `links: [{group: transit, neighbors: [owner, far]}, {group: foreign, neighbors: [far, owner]}]`
	l := startLab(t, chain, `names: {rules: [{match: "acme/pay/*", announce: [owner]}]}`)
	nodes := l.startGroup(t, "owner", "transit", "foreign", "far")
	callers, servers := startOnEach(t, nodes, callerOf), startOnEach(t, nodes[:3], ledgerOf)
	l.settle(t, 3)
	for _, caller := range callers {
		if got := call(t, caller, 4, servers...); !slices.Equal(got, []int{4, 0, 0}) {
			t.Errorf("the owner and its twins got %v of the sessions of %s", got, caller.name)
		}
	}
}

func TestScenario52ANameOfTheHubLeadsToNoOtherTenant(t *testing.T) {
	l := startLab(t, `segments: [{name: segment-$group, links: [{group: hub, neighbors: [$group]}]}]`,
		`names: {rules: [{match: "acme/pay/*", announce: [hub]}]}`)
	nodes := l.startGroup(t, "hub", "b", "a")
	servers, caller := startOnEach(t, nodes[:2], ledgerOf), startApp(t, nodes[2], callerOf(nodes[2]))
	l.settle(t, 2)
	if got := call(t, caller, 6, servers...); !slices.Equal(got, []int{6, 0}) {
		t.Errorf("the hub and tenant b got %v of the sessions", got)
	}
}

func TestScenario53ARunningSessionFollowsItsRule(t *testing.T) {
	const refusing = `rules: [{match: "acme/pay/*", announce: [a]}]`
	l := startLab(t, mesh)
	nodes := l.startGroup(t, "a", "b")
	caller, server := startApp(t, nodes[0], alice), startApp(t, nodes[1], ledger)
	l.settle(t, 1)
	e := startExchange(t, caller, server)
	e.waitTicks(t, 5)
	l.applyRules(t, mesh, "names: {mode: report, "+refusing+"}")
	e.waitTicks(t, 20)
	if err := e.stop(t).complete(); err != nil {
		t.Errorf("under rules that only report: %v", err)
	}

	e = startExchange(t, caller, server)
	e.waitTicks(t, 5)
	l.applyRules(t, mesh, "names: {"+refusing+"}")
	limit := time.Now().Add(2 * time.Second)
	e.waitSent(t, int(3*time.Second/tickPeriod))
	if got := e.ticks(server, caller); got[len(got)-1].sent.After(limit) {
		t.Errorf("a message arrived that was sent %v after the limit", got[len(got)-1].sent.Sub(limit))
	}
	l.applyRules(t, mesh, "")
	call(t, caller, 2)
}

// The page's rules are active, its commands print what it shows, and messages go where it says.
func TestScenario54TheExampleOfTenantsAndServices(t *testing.T) {
	blocks := slices.DeleteFunc(page.Blocks(t, "tenants.md"), func(block page.Block) bool { return block.Heading != "An example" })
	l := startLab(t, strings.TrimPrefix(blocks[0].Text, "topology:\n  "))
	nodes := l.startGroup(t, "berlin", "paris", "rome", "hub")
	callers, servers := startOnEach(t, nodes, callerOf), startOnEach(t, nodes[:3], ledgerOf)
	l.settle(t, 3)
	for pair := range slices.Chunk(blocks[1:], 2) {
		printed := l.MustOperate(t, strings.Fields(pair[0].Text)[1:]...)
		pattern := strings.NewReplacer("…", ".*", "\n", "\n(?:.*\n)*?.*").Replace(regexp.QuoteMeta(pair[1].Text))
		if !regexp.MustCompile(pattern).MatchString(printed) {
			t.Errorf("the page shows\n%sbut the command prints\n%s", pair[1].Text, printed)
		}
	}
	if got := call(t, callers[2], 4, servers...); got[2] != 0 {
		t.Errorf("the sessions of rome went to %v", got)
	}

	const channel = "platform/rooms/lobby"
	command := "group " + channel + " 3"
	for _, member := range callers[:3] {
		command += " " + member.name + "/" + member.id
	}
	callers[3].do(t, command)
	for _, member := range callers[:3] {
		member.wantOnce(t, channel+" 3")
	}
}
