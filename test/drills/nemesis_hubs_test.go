//go:build drills

package drills_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/process"
)

// This file has the seeds of a fleet with two hubs. They have a generator and steps of their own, so a
// change here leaves each seed of TestNemesis its steps.

// hubGroups are linked with each other, and with every site.
var hubGroups = []string{"a", "b"}

// stopTime is what systemd gives a unit to stop.
const stopTime = 90 * s

// hubSteps keep the topology. About half of them happen to a hub.
var hubSteps = []step{
	{6, (*nemesis).toggleHubDrain},
	{4, (*nemesis).stopHub},
	{3, (*nemesis).rebootHub},
	{2, (*nemesis).upgradeHubSidecar},
	{3, (*nemesis).cutHubPower},
	{2, (*nemesis).crashHub},
	{2, (*nemesis).hangHub},
	{1, func(n *nemesis) bool { return n.loseNode(killed) }},
	{1, func(n *nemesis) bool { return n.loseReplica(killed) }},
	{1, func(n *nemesis) bool { return n.loseReplica(powerless) }},
	{2, (*nemesis).elect},
	{1, (*nemesis).changeRule},
	{1, (*nemesis).slowDown},
	{2, (*nemesis).isolate},
	{2, (*nemesis).cutLink},
	{1, (*nemesis).silenceLink},
	{2, (*nemesis).toggleService},
	{1, (*nemesis).restartApp},
	{1, (*nemesis).finalize},
	{1, (*nemesis).loseAllReplicas},
	{1, (*nemesis).restartSidecar},
	{1, (*nemesis).freeze},
	{5, (*nemesis).mendOldest},
}

func TestNemesisWithTwoHubs(t *testing.T) {
	runSeeds(t, scenario{stream: 2, fleet: (*nemesis).drawHubFleet, link: (*nemesis).linkHubs, steps: hubSteps})
}

// drawHubFleet returns two hubs with sidecars, and two or three sites that only dial. Each group has one node.
func (n *nemesis) drawHubFleet() variant {
	n.groups = strings.Split("abcde"[:4+n.random.IntN(2)], "")
	sites := n.groups[len(hubGroups):]
	v := variant{transport: pick(n, []transport{plain, secure}), profile: standard}
	for _, group := range n.groups {
		v.fleet += fmt.Sprintf("%s1@%d ", group, 1+n.random.IntN(3))
	}
	v.diallers = strings.Join(sites, "")
	v.sidecars = strings.Join(slices.Concat(hubGroups, where(sites, func(string) bool { return !n.chance(4) })), "")
	return v
}

func (n *nemesis) linkHubs() {
	for _, pair := range pairsOf(n.groups) {
		if slices.Contains(hubGroups, pair[:1]) {
			n.link("add", "default", pair)
		}
	}
}

// pickHub returns a hub that runs, or nil.
func (n *nemesis) pickHub() *machine {
	return pick(n, where(running(n.nodes), func(m *machine) bool { return slices.Contains(hubGroups, m.group()) }))
}

// toggleHubDrain begins no fault, since a drained hub excuses no failed call. One or both hubs may stay drained to the end.
func (n *nemesis) toggleHubDrain() bool {
	m := n.pickHub()
	if m == nil {
		return false
	}
	if n.drainedHubs[m] = !n.drainedHubs[m]; n.drainedHubs[m] {
		n.note("the hub %s is drained", m.name)
		n.operate("node", "drain", m.id(), "--detach")
	} else {
		n.note("the hub %s is undrained", m.name)
		n.operate("node", "undrain", m.id())
	}
	return true
}

// shutDown stops a machine as its units do.
func (n *nemesis) shutDown(m *machine) {
	line := m.command(binaries.Path("slim-cp"), "sidecar", "step-aside", "--dir", filepath.Join(n.folder, m.sidecar.name))
	stepping := n.spawn(m.name+"-step-aside", line)
	// The unit ignores the exit code. A command that does not end would hold up the reboot.
	code := stepping.Wait(n.t, stopTime)
	n.note("  step-aside exits with %d: %.150q", code, stepping.Text(process.Stdout)+stepping.Text(process.Stderr))
	n.end(m, stopped)
	m.sidecar.Terminate(n.t, setupTime)
}

func (n *nemesis) stopHub() bool {
	m := n.pickHub()
	if m == nil {
		return false
	}
	n.begin("the hub "+m.name+" is shut down", func() { n.boot(m) })
	n.shutDown(m)
	return true
}

func (n *nemesis) rebootHub() bool {
	m, spell := n.pickHub(), pick(n, spells)
	if m == nil {
		return false
	}
	n.note("the hub %s is shut down, and starts after %v", m.name, spell)
	n.shutDown(m)
	n.pause(spell)
	n.boot(m)
	return true
}

func (n *nemesis) upgradeHubSidecar() bool {
	m := n.pickHub()
	if m == nil {
		return false
	}
	n.note("the sidecar of the hub %s is stopped, and starts again", m.name)
	m.sidecar.Terminate(n.t, stopTime)
	n.startSidecar(m)
	return true
}

func (n *nemesis) cutHubPower() bool {
	m := n.pickHub()
	if m == nil {
		return false
	}
	var repair func()
	n.begin("the hub "+m.name+" "+string(powerless), func() { repair(); n.boot(m) })
	repair = n.end(m, powerless)
	return true
}

func (n *nemesis) crashHub() bool {
	m, spell := n.pickHub(), pick(n, []time.Duration{s, 4 * s})
	if m == nil {
		return false
	}
	n.note("the hub %s crashes three times, %v after each start", m.name, spell)
	for range 3 {
		n.end(m, killed)
		n.boot(m)
		n.pause(spell)
	}
	return true
}

func (n *nemesis) hangHub() bool {
	m, spell := n.pickHub(), pick(n, []time.Duration{2 * s, 6 * s, 20 * s})
	if m == nil {
		return false
	}
	n.note("the node of the hub %s hangs for %v", m.name, spell)
	m.Signal(n.t, syscall.SIGSTOP)
	n.pause(spell)
	m.Signal(n.t, syscall.SIGCONT)
	return true
}
