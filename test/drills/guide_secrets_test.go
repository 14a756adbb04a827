//go:build drills

package drills_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/process"
)

// Each way to end a secret silences the real site that still has it. A site and a hub that have taken
// their new secrets in time lose no message.
func TestRevokedSecrets(t *testing.T) {
	prepare(t)
	g := newGuideLab(t)
	g.deploy()
	g.typed = nil
	hub, _ := g.addHubs()
	g.startApp(hub)
	sites, apps := map[string]*computer{}, map[string]*process.Process{}
	for _, group := range []string{"in-time", "forced", "replaced", "cut-off"} {
		sites[group] = g.addSite(group)
		apps[group] = g.startApp(sites[group], hub.name)
	}
	g.await("messages", func() bool { return g.lab.traffic.steady(time.Second) })
	start := time.Now()
	const newSecret, keepOld = "head -c 32 /dev/urandom | base64 > new.secret; slim-cp group add %s --secret-file new.secret %s", 8 * time.Second
	expire := func(site *computer, meanwhile func(*computer)) {
		g.shell(g.desk, fmt.Sprintf(newSecret, site.name, "--keep-old "+keepOld.String()))
		end := time.Now().Add(keepOld)
		meanwhile(site)
		g.await("the end of the old secret", func() bool { return time.Now().After(end) })
	}
	expire(sites["in-time"], g.takeNewSecret)
	expire(hub, g.takeNewSecret)
	g.expectNoLoss("two changes of secrets", start)

	if printed, err := g.try(g.desk, fmt.Sprintf(newSecret, "forced", "")); err == nil || !strings.Contains(printed, "--keep-old") {
		t.Errorf("without --force: %v\n%s", err, printed)
	}
	g.shell(g.desk, fmt.Sprintf(newSecret, "forced", "--force"))
	g.expectSilenced(hub, sites["forced"], apps["forced"])
	g.takeNewSecret(sites["forced"])
	g.await("the return of the site", func() bool { return g.getsReplies(apps["forced"], hub.name) })

	g.shell(g.desk, "slim-cp group invite replaced --replace | slim-cp group join - --dir replacement")
	g.expectSilenced(hub, sites["replaced"], apps["replaced"])

	expire(sites["cut-off"], func(site *computer) {
		for _, replica := range g.cluster {
			g.lab.net.block(site.host, replica.host)
		}
	})
	g.expectSilenced(hub, sites["cut-off"], apps["cut-off"])
	g.expectNoLoss("the revocations of other sites", start)
}
