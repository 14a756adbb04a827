//go:build drills

package drills_test

import (
	"cmp"
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// twoHubs is the topology of the guides: the sites a, b and c dial the hubs h and i.
var twoHubs = held(layout{fleet: "a1@1 b1@2 c1@3 h1@1 i1@2", links: "ah ai bh bi ch ci hi", talk: "ab ac bc", diallers: "abc"})

// hubDrills are the faults of the guides' fleet. scripts/failure-chart.py draws them.
var hubDrills = []drill{
	// The watch outlasts the departure of the hub, which changes links and routes once more.
	{name: "held-hub-power", layout: twoHubs, wanted: 5 * s, watch: 30 * s, only: mutual, once: true, fault: func(l *lab) { cutPower(l, carrier(l)) }},
	{name: "held-hub-killed", layout: twoHubs, wanted: 5 * s, watch: 30 * s, only: mutual, once: true, fault: func(l *lab) { kill(l, carrier(l)) }},
	{name: "held-hub-hung", layout: twoHubs, wanted: 5 * s, watch: 30 * s, only: mutual, once: true, fault: freezeCarrier},
	{name: "held-hub-zone", layout: twoHubs, wanted: 5 * s, watch: 30 * s, only: mutual, once: true, before: leadApartFromCarrier, fault: cutZoneOfCarrier},
	{name: "held-hub-firewalled", layout: twoHubs, wanted: 7 * s, watch: 45 * s, only: mutual, once: true, fault: blockSitesAtCarrier},
	{name: "held-hub-crash-loop", layout: twoHubs, wanted: noLoss, only: mutual, once: true, before: crashFirstHub(2), fault: crashFirstHub(3)},
	{name: "held-hub-paused", layout: twoHubs, wanted: noLoss, only: mutual, once: true, fault: movingNoRoute(pauseCarrier)},
	{name: "full-load-at-hub", layout: twoHubs, wanted: noLoss, only: mutual, once: true, fault: movingNoRoute(loadCarrier)},
	{name: "held-hub-sidecar-killed", layout: twoHubs, wanted: 5 * s, only: mutual, once: true, fault: func(l *lab) { restartSidecar(l, carrier(l)) }},
	{name: "held-hub-stopped", layout: twoHubs, wanted: noLoss, watch: 30 * s, only: mutual, once: true, fault: shutDownCarrier},
	{name: "held-hub-drained", layout: twoHubs, wanted: noLoss, only: mutual, once: true, fault: func(l *lab) { l.must("node", "drain", carrier(l).id()) }},
	{name: "held-hubs-leader-killed", layout: twoHubs, wanted: noLoss, only: mutual, once: true, before: leadElsewhere(0), fault: killReplicaOfDialler},
	{name: "held-hubs-leader-power", layout: twoHubs, wanted: noLoss, only: mutual, once: true, before: leadElsewhere(0), fault: cutReplicaOfDialler},
	{name: "held-hubs-replicas-down", layout: twoHubs, wanted: noLoss, only: mutual, once: true, fault: replicasDown(away)},
	{name: "held-hubs-site-cut-off", layout: twoHubs, wanted: noLoss, only: mutual, once: true, fault: cutOffSites("a")},
	{name: "held-hubs-site-sidecar-killed", layout: twoHubs, wanted: 5 * s, only: mutual, once: true, fault: onGateway("a", restartSidecar)},
	{name: "held-hubs-link-silent", layout: twoHubs, wanted: 15 * s, watch: 30 * s, only: mutual, once: true, fault: forgetLinkToCarrier},
}

// freezeCarrier hangs the node of the hub in use, while its sidecar runs.
func freezeCarrier(l *lab) { carrier(l).Signal(l.t, syscall.SIGSTOP) }

func pauseCarrier(l *lab) {
	hub := carrier(l)
	for range 4 { // Each pause begins at another point between two questions of the leader.
		hub.Signal(l.t, syscall.SIGSTOP)
		<-time.After(1500 * time.Millisecond)
		hub.Signal(l.t, syscall.SIGCONT)
		<-time.After(2120 * time.Millisecond)
	}
}

// loadCarrier has applications send through the node of the hub in use as fast as they can, for five minutes.
// They are on its machine, since the lines of the lab would be the limit otherwise.
func loadCarrier(l *lab) {
	hub := carrier(l)
	l.startCrowds(hub)
	l.serveAt(hub, "sink")
	for range 30 {
		must.Succeed(l.t, l.repeat(4, 4, func(number int) error {
			client := guest{hub.crowd, fmt.Sprint("load", number)}
			defer func() { client.tell("quit") }()
			return cmp.Or(client.tell("start")().err, client.tell("flood", "sink", "10")().err)
		}))
	}
}

// movingNoRoute fails the drill if a leader sets a hub aside.
func movingNoRoute(fault func(*lab)) func(*lab) {
	return func(l *lab) {
		fault(l)
		for _, r := range l.replicas {
			if hasSetHubAside(r) {
				l.t.Errorf("%s has set a hub aside", r.name)
			}
		}
	}
}

func hasSetHubAside(replica *machine) bool {
	return strings.Contains(replica.Text(process.Stdout)+replica.Text(process.Stderr), "routes lead around a hub")
}

func leadApartFromCarrier(l *lab) { l.leadAfter(carrier(l), 1) }

// cutZoneOfCarrier takes the hub in use together with the replica that has its stream.
func cutZoneOfCarrier(l *lab) {
	hub := carrier(l)
	cutPower(l, l.replicas[l.replicaOf(hub)])
	cutPower(l, hub)
}

// blockSitesAtCarrier leaves the hub in use its ways to the replicas and to the spare.
func blockSitesAtCarrier(l *lab) {
	hub := carrier(l)
	for _, site := range l.diallers {
		l.net.block(hub.host, l.gateway(string(site)).host)
	}
}

// crashFirstHub kills the hub that paths prefer, and starts it as its unit does.
func crashFirstHub(times int) func(*lab) {
	return func(l *lab) {
		for range times {
			kill(l, l.gateway("h"))
			<-time.After(s)
			l.startNodes(l.gateway("h"))
			<-time.After(8 * s)
		}
	}
}

// forgetLinkToCarrier drops the packets of one site's link, as a firewall does that has lost its state.
func forgetLinkToCarrier(l *lab) { l.net.forget(l.gateway("a").host, carrier(l).host) }

// shutDownCarrier stops the hub in use as its units do.
func shutDownCarrier(l *lab) {
	hub := carrier(l)
	l.stopAsUnitsDo(hub)
	l.net.block(hub.host, nil)
}

func (l *lab) stopAsUnitsDo(hub *machine) {
	hub.run(l.t, binaries.Path("slim-cp"), "sidecar", "step-aside", "--dir", filepath.Join(l.folder, hub.sidecar.name))
	hub.Terminate(l.t, setupTime)
	hub.sidecar.Terminate(l.t, setupTime)
}

// carrier returns the one of twoHubs through which the sites talk.
func carrier(l *lab) *machine {
	explained := l.must("explain", "route", namePrefix+"b", "a")
	for _, hub := range []string{"h", "i"} {
		if strings.Contains(explained, "a → "+hub+" → b") {
			return l.gateway(hub)
		}
	}
	l.t.Fatalf("no hub is on the way:\n%s", explained)
	return nil
}
