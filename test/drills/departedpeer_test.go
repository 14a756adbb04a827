//go:build drills

package drills_test

import (
	"strings"
	"testing"
	"time"
)

// a1 keeps its route to the agent of a dead static peer. A new leader has no record of that peer, and needs no route
// list of a node without links. The route then takes the sessions of the agent's successor.
func TestTrafficLostToADepartedPeerIsReportedAfterAnElection(t *testing.T) {
	// A new leader reads the lists of a node that has registered within two minutes in any case.
	const recentRegistration = 125 * s
	prepare(t)
	l := startLab(t, variant{drill{fleet: "a1@1 a2@2", sweep: time.Hour}, plain, standard})
	registered, remaining, peer := time.Now(), l.nodes[0], l.nodes[1]
	peer.app = l.startApp(peer, "agent")
	l.await("a route to the peer", func() bool { return strings.Contains(l.must("route", "list", "-n", remaining.id()), "agent") })
	kill(l, peer)
	poll(recentRegistration, func() bool { return time.Since(registered) > recentRegistration })
	l.must("node", "forget", peer.id())
	l.leadAfter(remaining, 1)

	l.startApp(remaining, "agent")
	l.traffic.flows["caller>agent"] = &flow{}
	l.traffic.apps = append(l.traffic.apps, &app{Process: l.startApp(remaining, "caller", "call:agent")})
	began := time.Now()
	isReported := poll(setupTime, func() bool {
		status, err := l.ask(l.asked, "status", "--strict", "-o", "wide")
		return err != nil && strings.Contains(status, "SIBLING_ROUTES")
	})
	if l.traffic.steady(2 * s) {
		t.Error("the route to the peer loses no session")
	}
	if calls := l.traffic.measure(began, began, time.Now().Add(-underWay)); !isReported {
		t.Errorf("%d of %d sessions are lost, and status does not say why:\n%s", calls.lost, calls.sent, l.state())
	}
}
