//go:build drills

package drills_test

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// guideSocket is where docs/upgrade.md tells applications to connect.
const guideSocket = "unix:///run/slim-cp-node/node.sock"

// Two sites and their hub have joined with --low-latency. Their messages return without an operator after each
// fault that the tunnel or the socket adds, and a failed lookup is not blamed on a proxy.
func TestLowLatency(t *testing.T) {
	prepare(t)
	g := newGuideLab(t)
	g.deploy()
	hub, berlin, paris := g.addComputer("hub-a", 0), g.addComputer("berlin", 1), g.addComputer("paris", 2)
	g.joinWith(hub, "--low-latency --external-endpoint hub-a.example.org:46359")
	g.joinWith(berlin, "--low-latency")
	g.joinWith(paris, "--low-latency")
	g.shell(g.desk, "slim-cp status --wait --expect-groups hub-a,berlin,paris; slim-cp ping berlin paris")
	g.expectTunnel(berlin)

	g.startAppOfAnotherUser(paris, "agent")
	caller := g.startAppOfAnotherUser(berlin, "caller")
	awaitReplies := func(after string) {
		began := time.Now()
		g.await("replies after "+after, func() bool { return g.getsReplies(caller, "agent") })
		t.Logf("replies came %s after %s", seconds(time.Since(began)), after)
	}
	awaitReplies("the start")

	sidecar := berlin.units["slim-cp-sidecar"]
	sidecar.Signal(t, syscall.SIGSTOP)
	if g.getsReplies(caller, "agent") {
		t.Error("a site whose sidecar is frozen gets replies, although docs/join.md says that it is cut off")
	}
	sidecar.Signal(t, syscall.SIGCONT)
	awaitReplies("the thaw of the sidecar")

	sidecar.Kill(t)
	g.startUnit(berlin, "slim-cp-sidecar")
	awaitReplies("a crash of the sidecar")

	// A killed node leaves its socket behind, unless systemd removes it.
	caller.Kill(t)
	berlin.units["slim-cp-node"].Kill(t)
	g.startUnit(berlin, "slim-cp-node")
	caller = g.startAppOfAnotherUser(berlin, "next-caller")
	awaitReplies("a crash of the node")

	g.expectTrueCauseOfFailedDial(berlin, hub)
	awaitReplies("the repair of the hub's name")
}

// joinWith lets a computer join as the group of its name, and starts its units.
func (g *guideLab) joinWith(c *computer, flags string) {
	g.shell(g.desk, fmt.Sprintf("slim-cp group invite %s > %q", c.name, c.path("home/invitation")))
	g.shell(c, "slim-cp group join invitation --dir /etc/slim "+flags)
	if _, err := os.Stat(c.path("etc/slim/sidecar.yaml")); err == nil {
		g.startUnit(c, "slim-cp-sidecar")
	}
	g.startUnit(c, "slim-cp-node")
}

// expectTunnel checks that the sidecar holds a site's link, and has not missed a proxy.
func (g *guideLab) expectTunnel(site *computer) {
	if links := g.shell(site, fmt.Sprint("ss -Htnp state established dport ", guideLinkPort)); !strings.Contains(links, `"slim-cp"`) {
		g.t.Errorf("the sidecar of %s holds no link:\n%s", site.name, links)
	}
	if log := site.units["slim-cp-sidecar"].Text(process.Stderr); strings.Contains(log, "proxy") {
		g.t.Errorf("the sidecar of %s speaks of a proxy:\n%s", site.name, log)
	}
}

// startAppOfAnotherUser connects an application to the socket. Its user is in no group of the node or the sidecar.
// A capability lets it read this checkout, but not write to the socket.
func (g *guideLab) startAppOfAnotherUser(c *computer, name string) *process.Process {
	here, err := os.Getwd()
	must.Succeed(g.t, err)
	const asNobody = "setpriv --reuid 65534 --regid 65534 --clear-groups --inh-caps +dac_read_search --ambient-caps +dac_read_search"
	p := g.lab.spawn("app-"+name, c.script(fmt.Sprintf("cd %q; exec %s %s app.py %s %s", here, asNobody, python, guideSocket, name)))
	p.WaitStdout(g.t, "ready", setupTime)
	return p
}

// expectTrueCauseOfFailedDial removes the hub's name for a while, and has the site dial again.
func (g *guideLab) expectTrueCauseOfFailedDial(site, hub *computer) {
	// The file is mounted in running programs, so it is changed in place.
	const rename = `hosts=$(sed 's/ %s$/ %s/' /etc/hosts); echo "$hosts" > /etc/hosts`
	name := hub.name + ".example.org"
	g.shell(g.desk, fmt.Sprintf(rename, name, "gone.example.org"))
	g.stopUnit(site, "slim-cp-sidecar")
	g.startUnit(site, "slim-cp-sidecar")
	g.await("the failed lookup in the status", func() bool {
		status := strings.Join(strings.Fields(g.status()), " ")
		return strings.Contains(status, "the lookup of its name fails") && strings.Contains(status, "needs a proxy")
	})
	g.shell(g.desk, fmt.Sprintf(rename, "gone.example.org", name))
}
