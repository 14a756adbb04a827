//go:build drills

package drills_test

import (
	"syscall"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/process"
)

// This file has the steps that a sidecar is there for, and those that only it can suffer.

// spells are how long something is away: less than any keepalive, or more than all of them.
var spells = []time.Duration{0, 3 * s, 18 * s}

// heldNodes returns the running nodes that have a sidecar.
func (n *nemesis) heldNodes() []*machine {
	return where(running(n.nodes), func(m *machine) bool { return m.sidecar != nil })
}

// loseAllReplicas kills the replicas 20 ms apart. The fleet changes while no replica sees it.
func (n *nemesis) loseAllReplicas() bool {
	if len(running(n.replicas)) < len(n.replicas) {
		return false
	}
	n.note("all replicas are down")
	for _, r := range n.replicas {
		kill(n.lab, r)
		n.pause(20 * time.Millisecond)
	}
	pick(n, []func() bool{n.toggleService, n.restartApp, n.restartWithSidecar, n.restartSidecar})()
	n.pause(pick(n, spells))
	n.note("the replicas start again")
	for _, r := range n.replicas {
		n.start(r)
	}
	for _, r := range n.replicas {
		r.WaitStdout(n.t, process.StartedLine, setupTime)
	}
	return true
}

// restartWithSidecar needs no replica, since the sidecar answers the node.
func (n *nemesis) restartWithSidecar() bool {
	m := pick(n, n.heldNodes())
	if m == nil {
		return false
	}
	n.restart(m, pick(n, []ending{killed, stopped}))
	return true
}

func (n *nemesis) restartSidecar() bool {
	m, spell := pick(n, n.heldNodes()), pick(n, spells)
	if m == nil {
		return false
	}
	n.note("the sidecar of %s is killed, and starts after %v", m.name, spell)
	n.killSidecar(m)
	n.lostSidecar[m.Process] = true
	n.pause(spell)
	n.startSidecar(m)
	return true
}

// freeze stops a node or a sidecar for a while. Its kernel goes on acknowledging packets.
func (n *nemesis) freeze() bool {
	m, spell := pick(n, running(n.nodes)), pick(n, spells[1:])
	if m.sidecar != nil && n.chance(2) {
		m = m.sidecar
	}
	n.note("%s is frozen for %v", m.name, spell)
	m.Signal(n.t, syscall.SIGSTOP)
	n.pause(spell)
	m.Signal(n.t, syscall.SIGCONT)
	return true
}

// pingDuringFaults may fail. It must leave nothing behind that costs a message.
func (n *nemesis) pingDuringFaults() bool {
	from, to := pick(n, n.heldNodes()), pick(n, n.heldNodes())
	if from == to {
		return false
	}
	_, err := n.ask(n.asked, "ping", from.id(), to.id())
	n.note("ping %s %s: error %v", from.name, to.name, err)
	return true
}

// expectPing holds "slim-cp ping" against the applications, of which all pairs have just talked.
//
// A peer that has redialled its sibling keeps the old names and is told no new ones, such as a ping's. No
// list shows that until an application starts. So after a failure all do, and a finding must follow.
func (n *nemesis) expectPing(remedy func() (applied bool)) {
	c := pick(n, where(n.calls(), func(c call) bool { return c.to != nil && c.from.sidecar != nil && c.to.sidecar != nil }))
	if c.from == nil {
		return
	}
	if out, err := n.ask(n.asked, "ping", c.from.id(), c.to.id(), "--timeout", "20s"); err != nil {
		n.note("the ping %v fails, and all applications restart", c)
		for _, m := range running(n.nodes) {
			n.renewApp(m)
		}
		if !remedy() {
			n.fail("the ping "+c.String()+" fails, and no finding follows", []string{out})
		}
		n.operate("ping", c.from.id(), c.to.id(), "--timeout", "20s")
	}
}
