//go:build drills

package drills_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/must"
)

// spokes are the ten groups that group a is linked with.
const spokes = "bcdefghijk"

// hub is group a with its spokes. No node has its stream on the leader.
func hub(nodes, diallers string) layout {
	var pairs []string
	for i, spoke := range spokes {
		nodes += fmt.Sprintf(" %c1@%d", spoke, 2+i%2)
		pairs = append(pairs, "a"+string(spoke))
	}
	return layout{fleet: nodes, links: strings.Join(pairs, " "), talk: strings.Join(pairs, " "), diallers: diallers}
}

// drainDrill drains a gateway with ten links, changes the leader when half of them have moved,
// and stops the node when the command has returned.
func drainDrill(name string, fleet layout, wanted time.Duration, changeLeader func(*lab)) drill {
	return drill{
		name: name, layout: fleet, wanted: wanted, before: gatherLinks,
		fault: func(l *lab) {
			ended := make(chan error, 1)
			go func() {
				out, err := l.ask(l.asked, "node", "drain", "a/"+drained(l).name, "--timeout", "3m")
				l.t.Log(out)
				ended <- err
			}()
			left := 0
			l.await("half of the links to move", func() bool { left = linksAt(l, drained(l)); return left <= len(spokes)/2 })
			if left == 0 {
				l.t.Fatal("the drain was over before the leader changed")
			}
			changeLeader(l)
			must.Succeed(l.t, <-ended)
			if left := linksAt(l, drained(l)); left > 0 {
				l.t.Fatalf("%d links are left\n%s", left, l.state())
			}
		},
		then: func(l *lab) { stop(l, drained(l)) },
	}
}

// reconnected cuts the node's stream first, so that it can no longer delete its routes (protocol N6).
func reconnected(d drill) drill {
	d.before = func(l *lab) {
		gatherLinks(l)
		drained(l).run(l.t, "ss", "--kill", "--tcp", "dport", "=", fmt.Sprint(":", southboundPort))
		l.ready = time.Now().Add(10 * s)
	}
	return d
}

// transferLeader looks for the leader: without TLS between them, replicas pass on no admin's command.
func transferLeader(l *lab) {
	l.await("a new leader", func() bool {
		return slices.ContainsFunc(l.replicas, func(r *machine) bool { _, err := l.ask(r, "cluster", "transfer-leader"); return err == nil })
	})
}

// drained returns the node to drain: the first of group a that has no application.
func drained(l *lab) *machine {
	nodes := l.group("a")
	return nodes[slices.IndexFunc(nodes, func(n *machine) bool { return n.app == nil })]
}

// gatherLinks gives that node all links of its group, by draining its siblings for a while.
func gatherLinks(l *lab) {
	for _, verb := range []string{"drain", "undrain"} {
		for _, n := range l.group("a") {
			if n != drained(l) {
				l.must("node", verb, "a/"+n.name, "--timeout", "1m")
			}
		}
	}
	if links := linksAt(l, drained(l)); links != len(spokes) {
		l.t.Fatalf("the node has %d links\n%s", links, l.state())
	}
}

func linksAt(l *lab, n *machine) int {
	var node struct{ Links []object }
	l.await("the node", func() bool {
		out, err := l.ask(l.asked, "node", "show", n.id(), "-o", "json")
		return err == nil && json.Unmarshal([]byte(out), &node) == nil
	})
	return len(node.Links)
}
