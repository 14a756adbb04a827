//go:build drills

package drills_test

import (
	"slices"
	"strings"
)

// podSiteDrills are faults of the hub in use, for a site of pods that routes 1,000 names, and for a fleet of pods.
var podSiteDrills = []drill{
	{name: "pods-apart-hub-restarted", layout: podSite("a1@1 a2@1"), wanted: noLoss, only: mutual, once: true, before: splitLinks, fault: restartCarrier},
	{name: "pods-apart-hub-killed", layout: podSite("a1@1 a2@1"), wanted: 5 * s, only: mutual, once: true, before: splitLinks, fault: crashCarrier},
	{name: "pods-together-hub-stopped", layout: podSite("a1@1 a2@1"), wanted: s, only: mutual, once: true, fault: shutDownCarrier},
	{name: "pods-together-hub-killed", layout: podSite("a1@1 a2@1"), wanted: 8 * s, only: mutual, once: true, fault: killCarrier},
	{name: "pods-three-hub-stopped", layout: podSite("a1@1 a2@1 a3@1"), wanted: s, only: mutual, once: true, fault: shutDownCarrier},
	{name: "pods-three-hub-killed", layout: podSite("a1@1 a2@1 a3@1"), wanted: 15 * s, watch: 30 * s, only: mutual, once: true, fault: killCarrier},
	{name: "pods-only-hub-power", layout: onlyPods, wanted: 5 * s, watch: 30 * s, only: mutual, once: true, before: occupyPods, fault: cutCarrier},
	{name: "pods-only-apart-hub-power", layout: onlyPods, wanted: 5 * s, watch: 30 * s, only: mutual, once: true, before: splitLinks, fault: cutCarrier},
}

// onlyPods has no site of one node, which would hide what the pods cannot do.
var onlyPods = held(layout{fleet: "a1@1 a2@1 b1@2 b2@2 h1@1 i1@2", links: "ah ai bh bi hi", talk: "ab", diallers: "ab", pods: "ab", podsPing: true})

// cutCarrier fails the drill unless the leader's health check finds the power loss.
func cutCarrier(l *lab) {
	cutPower(l, carrier(l))
	l.await("the health check of the hub", func() bool { return slices.ContainsFunc(l.replicas, hasSetHubAside) })
}

func podSite(pods string) layout {
	return held(layout{fleet: pods + " b1@2 h1@1 i1@2", links: "ah ai bh bi hi", talk: "ab", diallers: "ab", pods: "a", podsPing: true, names: 999})
}

// linkOfPods returns the link of the site of pods with a hub, or nil unless that is up.
func linkOfPods(l *lab, hub string) object {
	for _, link := range l.listLinks() {
		for _, pod := range l.group("a") {
			if link["status"] == "APPLIED" && link["source_node_id"] == pod.id() && link["dest_node_id"] == l.gateway(hub).id() {
				return link
			}
		}
	}
	return nil
}

// occupyPods gives each pod an application.
func occupyPods(l *lab) {
	for _, pod := range l.nodes {
		if strings.Contains(l.pods, pod.group()) && pod.app == nil {
			pod.app = l.startApp(pod, pod.name)
		}
	}
}

// splitLinks gives each pod an application, and has the spare depart and return.
func splitLinks(l *lab) {
	occupyPods(l)
	spare := l.gateway("i")
	l.stopAsUnitsDo(spare)
	l.await("the departure of the spare", func() bool {
		out, _ := l.ask(l.asked, "status", "-o", "wide") // The exit code only repeats the verdict.
		return strings.Contains(out, "NODE_GONE")
	})
	l.startNodes(spare)
	awaitTwoGateways(l)
}

func awaitTwoGateways(l *lab) {
	l.await("a link at each pod", func() bool {
		first, spare := linkOfPods(l, "h"), linkOfPods(l, "i")
		return first != nil && spare != nil && first["source_node_id"] != spare["source_node_id"]
	})
	l.must("status", "--wait")
}

func killCarrier(l *lab) { kill(l, carrier(l)) }

func restartCarrier(l *lab) { loseAndRegain(l, (*lab).stopAsUnitsDo) }

func crashCarrier(l *lab) { loseAndRegain(l, kill) }

// loseAndRegain starts the hub in use again once the spare has the messages. The pods must keep their link with that.
func loseAndRegain(l *lab, lose func(*lab, *machine)) {
	hub, healthy := carrier(l), linkOfPods(l, "i")["link_id"]
	lose(l, hub)
	l.await("the end of the hub's link", func() bool { return linkOfPods(l, "h") == nil })
	l.startNodes(hub)
	awaitTwoGateways(l)
	if now := linkOfPods(l, "i")["link_id"]; healthy == nil || now != healthy {
		l.t.Errorf("the link with the spare was %v, and is %v", healthy, now)
	}
}
