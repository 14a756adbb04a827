//go:build drills

package drills_test

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// away is for how long the cluster is out of reach. It outlasts every grace but detached_grace, and
// the 140 s after which a node gives a silent connection up.
const away = 3 * time.Minute

// three has a group of three with two links. Messages start there, end there and pass through.
var three = layout{fleet: "a1@1 a2@2 a3@3 b1@2 c1@3", links: "ab ac", talk: "ab ac bc", diallers: "c"}

var heldDrills = []drill{
	{name: "held-follower-killed", layout: held(pair), wanted: noLoss, before: leadElsewhere(1), fault: killReplicaOfDialler},
	{name: "held-leader-killed", layout: held(pair), wanted: noLoss, before: leadElsewhere(0), fault: killReplicaOfDialler},
	{name: "held-leader-power", layout: held(pair), wanted: noLoss, before: leadElsewhere(0), fault: keepingLinks(cutReplicaOfDialler)},
	{name: "held-rolling-restart", layout: held(pair), wanted: noLoss, fault: (*lab).restartReplicas},
	{name: "held-replicas-down-briefly", layout: held(pair), wanted: noLoss, fault: replicasDown(20 * s)},
	{name: "held-replicas-down-long", layout: held(chain), wanted: noLoss, fault: replicasDown(away)},
	{name: "held-three-leader-killed", layout: held(three), wanted: noLoss, before: leadElsewhere(0), fault: keepingLinks(killReplicaOfDialler)},
	{name: "held-three-replicas-down", layout: held(three), wanted: noLoss, fault: keepingLinks(replicasDown(20 * s))},
	{name: "held-quorum-recovered", layout: held(pair), wanted: noLoss, fault: recoverQuorum},
	{name: "held-dialler-cut-off", layout: held(dialling), wanted: noLoss, fault: cutOffSites("a")},
	{name: "held-acceptor-cut-off", layout: held(accepting), wanted: noLoss, fault: cutOffSites("a")},
	{name: "held-both-cut-off", layout: held(dialling), wanted: noLoss, fault: cutOffSites("ab")},
	{name: "held-accepting-gateway-cut-off", layout: held(accepting), wanted: noLoss, fault: keepingLinks(cutOffGateway)},
	{name: "held-dialling-gateway-cut-off", layout: held(dialling), wanted: noLoss, fault: keepingLinks(cutOffGateway)},
	{name: "held-replicas-killed-together", layout: held(hub("a1@2 a2@3", "a")), wanted: noLoss, fault: func(l *lab) {
		for range 3 {
			replicasDown(0)(l)
		}
	}},
	{name: "held-dialler-killed", layout: held(dialling), wanted: 3 * s, wantedTLS: 5 * s, fault: onGateway("a", kill)},
	{name: "held-acceptor-killed", layout: held(accepting), wanted: 3 * s, wantedTLS: 5 * s, fault: onGateway("a", kill)},
	{name: "held-dialler-power", layout: held(dialling), wanted: 20 * s, fault: onGateway("a", cutPower)},
	{name: "held-acceptor-power", layout: held(accepting), wanted: 20 * s, fault: onGateway("a", cutPower)},
	{name: "held-sidecar-killed", layout: held(pair), wanted: 2 * s, fault: onGateway("a", restartSidecar)},
	// With mTLS the accepting sidecar is in the path of the messages.
	{name: "held-accepting-sidecar-killed", layout: held(pair), wanted: 3 * s, only: mutual, fault: onGateway("b", restartSidecar)},
	{name: "held-accepting-sidecar-lost", layout: held(accepting), wanted: 20 * s, only: mutual, fault: onGateway("a", (*lab).killSidecar)},
	{name: "held-link-silent", layout: held(pair), wanted: 15 * s, only: mutual, fault: forgetLink},
	// Only the node that dials needs a sidecar to keep a link.
	{name: "held-mixed-replicas-down", fleet: "a1@1 b1@2", links: "ab", talk: "ab", diallers: "a", sidecars: "a", wanted: noLoss, fault: replicasDown(20 * s)},
}

const allGroups = "abcdefghijklmnopqrstuvwxyz"

func held(fleet layout) layout {
	fleet.sidecars = allGroups
	return fleet
}

// keepingLinks fails the drill if a link is replaced or moved during a fault, even without a loss.
func keepingLinks(fault func(*lab)) func(*lab) {
	return func(l *lab) {
		before := l.linkIDs()
		fault(l)
		if after := l.linkIDs(); !slices.Equal(before, after) {
			l.t.Errorf("the links %q have become %q\n    %s", before, after, firstOf(l.replacements()))
		}
	}
}

// sidecarFile returns a file of deploy/ for one node.
func (l *lab) sidecarFile(n *machine, path string) string {
	return strings.ReplaceAll(l.shipped(path), "/var/lib/slim-cp-sidecar", filepath.Join(l.folder, n.name+"-sidecar"))
}

// addSidecar gives a node a sidecar if its group has them. The node's arguments so far lead to its /etc/hosts.
func (l *lab) addSidecar(n *machine) {
	if strings.Contains(l.sidecars, n.group()) {
		name := n.name + "-sidecar"
		text := l.sidecarFile(n, "node/sidecar.yaml")
		if l.transport == mutual {
			text = l.sidecarWithMTLS(n, text)
		}
		file := l.write(name+".yaml", text)
		n.sidecar = &machine{host: n.host, name: name, args: append(slices.Clone(n.args), binaries.Path("slim-cp"), "sidecar", "--config", file)}
	}
}

// startSidecar returns when a node's sidecar listens, if it has one.
func (l *lab) startSidecar(n *machine) {
	if m := n.sidecar; m != nil && (m.Process == nil || m.Exited()) {
		l.start(m)
		l.await(m.name, func() bool { return strings.Contains(m.Text(process.Stderr), "waiting for the node") })
	}
}

func (l *lab) killSidecar(n *machine) {
	if n.sidecar != nil {
		n.sidecar.Kill(l.t)
	}
}

func restartSidecar(l *lab, n *machine) {
	l.killSidecar(n)
	l.startSidecar(n)
}

// replicaOf returns the index of the replica that has a node's stream. A sidecar picks any.
func (l *lab) replicaOf(n *machine) int {
	var info struct{ Replica string }
	must.Succeed(l.t, json.Unmarshal([]byte(l.must("node", "show", n.id(), "-o", "json")), &info))
	return slices.IndexFunc(l.replicas, func(r *machine) bool { return r.name == info.Replica })
}

// leadElsewhere makes the replica lead that is so many places after that of the dialling node.
func leadElsewhere(places int) func(*lab) {
	return func(l *lab) { l.leadAfter(l.gateway("a"), places) }
}

func (l *lab) leadAfter(n *machine, places int) {
	at := l.replicaOf(n)
	l.asked = l.replicas[(at+2)%3]
	l.await("the new leader", func() bool {
		// Only the leader itself takes the command, since the cluster port has no TLS.
		return slices.ContainsFunc(l.replicas, func(r *machine) bool {
			_, err := l.ask(r, "cluster", "transfer-leader", l.replicas[(at+places)%3].name)
			return err == nil
		})
	})
}

func killReplicaOfDialler(l *lab) {
	kill(l, l.replicas[l.replicaOf(l.gateway("a"))])
	l.awaitFleet()
}

// awaitFleet waits until every node has returned and holds what it should.
func (l *lab) awaitFleet() {
	l.await("all nodes", func() bool {
		_, err := l.ask(l.asked, "status", "--wait", "--strict=false", "--expect-nodes", fmt.Sprint(len(l.nodes)))
		return err == nil
	})
}

// replicasDown kills the replicas 20 ms apart, which catches nodes as they register elsewhere.
func replicasDown(period time.Duration) func(*lab) {
	return func(l *lab) {
		for _, r := range l.replicas {
			kill(l, r)
			<-time.After(20 * time.Millisecond)
		}
		<-time.After(period)
		for _, r := range l.replicas {
			l.start(r)
		}
		l.awaitFleet()
	}
}

// recoverQuorum loses two replicas for good, and makes a cluster of the third.
func recoverQuorum(l *lab) {
	kill(l, l.replicas[0])
	kill(l, l.replicas[1])
	<-time.After(30 * s)
	survivor := l.replicas[2]
	survivor.Terminate(l.t, process.ReplicaStop)
	survivor.run(l.t, survivor.args[0], "cluster", "recover", "--config", survivor.args[3], "--yes")
	l.start(survivor)
	l.awaitFleet()
}

func cutOffGateway(l *lab) { l.cutOff(time.Minute, l.gateway("a")) }

func cutOffSites(groups string) func(*lab) {
	return func(l *lab) {
		l.cutOff(away, slices.DeleteFunc(slices.Clone(l.nodes), func(n *machine) bool { return !strings.Contains(groups, n.group()) })...)
	}
}

// cutOff drops the packets between some nodes and all replicas for a time.
func (l *lab) cutOff(period time.Duration, nodes ...*machine) {
	var unblocks []func()
	for _, n := range nodes {
		for _, r := range l.replicas {
			unblocks = append(unblocks, l.net.block(n.host, r.host))
		}
	}
	<-time.After(period)
	if status := l.state(); !strings.Contains(process.Unwrapped(status), " has been cut off for") {
		l.t.Errorf("status does not say that %s is cut off:\n%s", nodes[0].id(), status)
	}
	for _, unblock := range unblocks {
		unblock()
	}
	l.awaitFleet()
}
