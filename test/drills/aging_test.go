//go:build drills

package drills_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/page"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// Nothing fails here: the clocks of nodes and applications only pass the ages at which something expires.
func TestAging(t *testing.T) {
	prepare(t)
	g := newGuideLab(t)
	g.clock = newClock(g.lab)
	f := startOldFleet(g)
	// Messages pass each link, so no ping is under way whose deadline a jump of the clock would pass.
	f.settle(f.nodes)
	f.expectNewClients("the start")
	for _, age := range []time.Duration{
		65 * time.Minute, // The first tokens have expired.
		3 * time.Hour,    // Listeners have passed their default max_connection_age.
		300 * 24 * time.Hour,
	} {
		g.clock.setAhead(age)
		f.expectHealth(age.String())
		f.expectNewClients(age.String())
	}
	f.expectHealth("the last new clients")
}

// The page on upgrades has a listener for those who run upstream's own files. Without its line the node must
// panic, which also shows that the clock of these tests works.
func TestAgingOfUpstreamsFiles(t *testing.T) {
	prepare(t)
	l := newLab(t, variant{})
	ahead := newClock(l)
	start := func(name, dataplane string) *process.Process {
		h, file := l.net.add(0), object{"services": object{"slim/0": l.parse(dataplane)}}
		node := l.spawn(name, h.command(append(ahead.env(), python, "../interop/slim_node.py", l.write(name+".yaml", l.render(file)))...))
		node.WaitStdout(t, "ready pid", setupTime)
		l.traffic.flows[name+">echo"] = &flow{}
		for _, args := range [][]string{{"echo"}, {name, "talk:echo"}} {
			line := h.command(append([]string{python, "app.py", guideNodeURL}, args...)...)
			l.traffic.apps = append(l.traffic.apps, &app{Process: l.spawn(fmt.Sprint("app-", args[0]), line)})
		}
		return node
	}
	advised := page.Section(t, "migrate.md", "Keep connections beyond two hours")[0].Text
	fixed, unfixed := start("fixed", advised), start("unfixed", regexp.MustCompile(`.*max_connection_age.*\n`).ReplaceAllString(advised, ""))
	if !poll(setupTime, func() bool { return l.traffic.steady(time.Second) }) {
		t.Fatal("no messages flow")
	}
	delete(l.traffic.flows, "unfixed>echo")

	aged := time.Now()
	ahead.setAhead(3 * time.Hour)
	unfixed.WaitFor(t, "a panic", setupTime, func(line process.Line) bool { return strings.Contains(line.Text, panicLine) })
	if !poll(setupTime, func() bool { return time.Since(aged) > underWay && l.traffic.flowing(aged, aged.Add(underWay)) }) {
		t.Error("the node with the advised listener has lost messages")
	}
	if log := fixed.Text(process.Stderr); strings.Contains(log, panicLine) {
		t.Errorf("the node with the advised listener has logged:\n%s", log)
	}
}
