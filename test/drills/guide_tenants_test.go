//go:build drills

package drills_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/page"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// A fleet of the guides that already talks follows the page on tenants. The audit cuts nothing and names all that
// the rules forbid, and no allowed message is lost at any step. Its sessions have no retries.
func TestGuardIsAdoptedByARunningFleet(t *testing.T) {
	const chat, busy, rare = "hub/api/chat", "hub/internal/db", "hub/internal/billing"
	prepare(t)
	g := newGuideLab(t)
	g.deploy()
	g.expectCommands("the cluster", 3)
	hubA, hubB := g.addHubs()
	acme, globex := g.addSite("acme"), g.addSite("globex")
	for _, name := range []string{chat, busy, rare} {
		g.startNamedApp(hubA, name)
	}
	g.startNamedApp(hubB, chat)
	client := g.startNamedApp(acme, "acme/app/client", chat, busy)
	g.startNamedApp(globex, "globex/app/client", chat)
	g.startNamedApp(hubB, "hub-b/jobs/client", "acme/app/client")
	g.await("messages", func() bool { return g.lab.traffic.steady(time.Second) })
	start := time.Now()
	g.shell(g.desk, "slim-cp snapshot save unguarded.snapshot")

	platform := page.Section(t, "tenants.md", "A platform with tenants")
	g.shell(g.desk, fmt.Sprintf("cp %q platform.yaml", g.lab.write("platform.yaml", platform[0].Text)))
	g.follow("tenants.md", "1. Apply the file in report mode")
	g.await("the first refusal", func() bool { return g.finds("TENANT_REFUSED") })
	if !g.getsReplies(client, rare) {
		t.Error("the audit cuts a new session")
	}
	audit := page.Section(t, "tenants.md", "2. Audit")
	journal := fmt.Sprintf("journalctl() { cat %q; }\n", g.lab.write("journal", hubA.units["slim-cp-sidecar"].Text(process.Stderr)))
	if listed := g.shell(hubA, journal+audit[1].Text); !strings.Contains(listed, busy) || !strings.Contains(listed, rare) || strings.Contains(listed, chat) {
		t.Errorf("the audit lists:\n%s", listed)
	}
	g.shell(g.desk, audit[0].Text)
	g.expectNoLoss("the audit", start)

	delete(g.lab.traffic.flows, "acme/app/client>"+busy)
	g.follow("tenants.md", "3. Enforce")
	if g.getsReplies(client, rare) || !g.getsReplies(client, chat) {
		t.Error("the tenant does not reach just what the rules allow")
	}
	g.expectMulticast(acme, hubA, hubB)
	g.expectNoLoss("the enforcement", start)
	g.expectRestoreToNameAccess()
	g.expectNoLoss("the restore", start)
}

// expectMulticast lets the library name a channel, in the namespace of the tenant's client.
func (g *guideLab) expectMulticast(tenant *computer, hubs ...*computer) {
	crowdAt := func(c *computer) *machine {
		n := &machine{host: c.host, name: c.name}
		n.crowd = newCrowd(g.lab, n, g.lab.spawn("crowd-on-"+c.name, c.command(python, "crowd.py", guideNodeURL)))
		return n
	}
	var servers []string
	for _, hub := range hubs {
		servers = append(servers, "hub/api/search-"+hub.name)
		g.lab.serveAt(crowdAt(hub), servers[len(servers)-1])
	}
	client, called := guest{crowdAt(tenant).crowd, tenant.name + "/app/multicaster"}, strings.Join(servers, " ")
	must.Succeed(g.t, cmp.Or(client.tell("start")().err, client.tell("idle", "1")().err, client.tell("dial", called)().err))
	g.await("the answers to a multicast call", func() bool { return client.tell("multicast", "hello")().result == called })
}

func (g *guideLab) expectRestoreToNameAccess() {
	if printed, err := g.try(g.desk, "slim-cp snapshot restore unguarded.snapshot"); err == nil || !strings.Contains(printed, "it removes the guard") {
		g.t.Errorf("a restore without --force ends with %v:\n%s", err, printed)
	}
	for _, flags := range []string{"--dry-run", "--dry-run -o json 2> /dev/null", ""} {
		printed := g.shell(g.desk, "slim-cp snapshot restore unguarded.snapshot --force "+flags)
		for _, part := range []string{"the guard", "the rules", "the segments"} {
			if !strings.Contains(printed, "changes "+part) {
				g.t.Errorf("a restore with %q does not name %s:\n%s", flags, part, printed)
			}
		}
	}
	g.shell(g.desk, "slim-cp topology apply platform.yaml --force; slim-cp status --strict --wait")
}
