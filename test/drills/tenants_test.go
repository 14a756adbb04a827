//go:build drills

package drills_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// platform is that of docs/tenants.md, with the hubs h and i. One tenant has the sites a and b, and another
// one the site c.
const platform = `
topology:
  segments:
    - {name: acme, links: [{group: h, neighbors: [i, a, b]}, {group: i, neighbors: [a, b]}]}
    - {name: globex, links: [{group: h, neighbors: [i, c]}, {group: i, neighbors: [c]}]}
  registration_auth: {type: shared_secret}
names:
  rules:
    - {match: "$group/*/*", announce: [$group]}
    - {match: "hub/*/*", announce: [h, i], prefer: nearest}
    - {match: "acme/*/*", announce: [a, b]}
    - {match: "acme/rooms/*", announce: [a, b, h, i]}
    - {match: "c/rooms/*", announce: [c, h, i]}
guard: {trusted: [h, i], mode: enforce}
`

const (
	olderPython = "../interop/v2/venv/bin/python"
	refusalLine = "a tenant sends what the rules do not allow"
)

// The groups a and h are two pods each, b has a node of 2.x, and the applications of c are in its node's process.
func TestGuardRefusesNothingThatTheRulesAllow(t *testing.T) {
	prepare(t)
	fleet := held(layout{fleet: "a1@1 a2@2 b1@3 c1@1 h1@1 h2@2 i1@3", diallers: "abc", pods: "ah"})
	l := newLab(t, variant{drill{layout: fleet}, mutual, standard})
	l.startReplicas()
	l.addNodes()
	l.must("topology", "apply", l.write("platform.yaml", platform))
	a, b, c := l.group("a")[1], l.group("b")[0], l.group("c")[0]
	b.args[slices.Index(b.args, python)] = olderPython
	c.args[slices.Index(c.args, python)+1] = "crowd.py"
	l.startNodes(l.nodes...)
	c.crowd = newCrowd(l, c, c.Process)
	l.startCrowds(a, b)
	for _, site := range []*machine{a, b} {
		l.serveAt(site, "acme/pay/ledger")
	}
	for _, hub := range []string{"h", "i"} {
		l.startPlatformAt(hub)
	}
	l.usePlatform("first", "h", "i")
	for _, site := range []*machine{a, b, c} { // These go on through the faults.
		must.Succeed(t, guest{site.crowd, site.group() + "/app/steady"}.tell("keep_calling", "hub/api/chat")().err)
	}
	for _, hubs := range [][2]string{{"h", "i"}, {"i", "h"}} {
		for _, fault := range []string{"reboot", "power"} {
			restore := l.takeHubDown(hubs[0], fault == "reboot")
			l.usePlatform(hubs[0]+"-"+fault, hubs[1])
			restore()
			l.startPlatformAt(hubs[0])
			l.awaitFleet()
		}
	}
	l.usePlatform("last", "h", "i")
	l.expectNoRefusal(l.nodes)

	// The guard was there all along.
	guest{a.crowd, "c/app/impostor"}.tell("keep_calling", "hub/api/chat")
	l.await("a refusal", func() bool {
		out, _ := l.ask(l.asked, "status")
		return strings.Contains(process.Unwrapped(out), "of tenant a, since it may not announce the source")
	})
}

func (l *lab) expectNoRefusal(nodes []*machine) {
	for _, n := range nodes {
		for line := range strings.Lines(n.sidecar.Text(process.Stderr)) {
			if strings.Contains(line, refusalLine) {
				l.t.Errorf("%s: %s", n.name, line)
			}
		}
	}
}

func (l *lab) serveAt(n *machine, name string) {
	server := guest{n.crowd, name}
	must.Succeed(l.t, cmp.Or(server.tell("start")().err, server.tell("serve")().err))
}

func (l *lab) startPlatformAt(hub string) {
	l.startCrowds(l.group(hub)[0])
	l.serveAt(l.group(hub)[0], "hub/api/chat")
}

// takeHubDown ends all machines of a hub.
func (l *lab) takeHubDown(hub string, cleanly bool) (restore func()) {
	var unblocks []func()
	for _, n := range l.group(hub) {
		if cleanly {
			l.stopAsUnitsDo(n)
		}
		unblocks = append(unblocks, l.net.block(n.host, nil))
		l.killSidecar(n)
		kill(l, n)
	}
	l.expectNoRefusal(l.group(hub))
	return func() {
		for _, unblock := range unblocks {
			unblock()
		}
		l.startNodes(l.group(hub)...)
	}
}

// usePlatform has calls, channels and pings go through the hubs that are up. Each is repeated until it
// works, since a fault may still be costing messages.
func (l *lab) usePlatform(round string, hubs ...string) {
	a, b, c := l.group("a")[1], l.group("b")[0], l.group("c")[0]
	var atHubs []*machine
	var jobs []func(tag string) error
	for _, site := range []*machine{a, b, c} {
		jobs = append(jobs, func(tag string) error { return callOnce(site, tag, "hub/api/chat") })
	}
	for _, hub := range hubs {
		atHubs = append(atHubs, l.group(hub)[0])
		jobs = append(jobs, func(tag string) error { return callOnce(l.group(hub)[0], tag, "acme/pay/ledger") })
	}
	for _, ends := range [][2]string{{"a", "b"}, {"c", hubs[0]}} {
		jobs = append(jobs, func(string) error { _, err := l.ask(l.asked, "ping", ends[0], ends[1], "--count", "3"); return err })
	}
	jobs = append(jobs,
		func(tag string) error { return meet("acme/rooms/", tag, append([]*machine{a, b}, atHubs...)) },
		func(tag string) error { return meet("c/rooms/", tag, append(slices.Clone(atHubs), c)) })
	failure := l.repeat(len(jobs), len(jobs), func(job int) (err error) {
		tries := 0
		poll(2*setupTime, func() bool {
			tries++
			err = jobs[job](fmt.Sprintf("%s-%d-%d", round, job, tries))
			return err == nil
		})
		return err
	})
	if failure != nil {
		l.t.Fatalf("%s: %v\n%s", round, failure, l.state())
	}
}

func callOnce(from *machine, tag, service string) error {
	client := guest{from.crowd, from.group() + "/app/" + tag}
	defer func() { client.tell("quit") }()
	return cmp.Or(client.tell("start")().err, client.tell("call", service)().err)
}

// meet opens a channel with MLS, in which each member must hear all others.
func meet(rooms, tag string, nodes []*machine) (err error) {
	var members []guest
	for i, n := range nodes {
		member := guest{n.crowd, fmt.Sprintf("%s/app/%s-%d", n.group(), tag, i)}
		defer func() { member.tell("quit") }()
		members = append(members, member)
		if err = member.tell("start")().err; err == nil && i == 0 {
			err = member.tell("open", rooms+tag, "mls")().err
		} else if err == nil {
			member.tell("accept")
			err = members[0].tell("invite", member.name)().err
		}
		if err != nil {
			return err
		}
	}
	for _, speaker := range members {
		speaker.tell("say", speaker.name)
		for _, listener := range members {
			if listener != speaker && !poll(10*s, func() bool { return listener.hasHeard(speaker.name) }) {
				return fmt.Errorf("%s does not hear %s", listener.name, speaker.name)
			}
		}
	}
	return members[0].tell("close")().err
}
