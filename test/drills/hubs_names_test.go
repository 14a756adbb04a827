//go:build drills

package drills_test

import (
	"maps"
	"strings"

	"github.com/slim-cp/slim-cp/test/rig/scrape"
)

// manyNamesDrills have three sites of one node, each with 1,500 names.
var manyNamesDrills = []drill{
	{name: "many-names-hub-killed", layout: manyNames(), wanted: 5 * s, watch: 30 * s, only: mutual, once: true, fault: crashWithManyNames},
}

func manyNames() layout {
	fleet := twoHubs
	fleet.names, fleet.profiled = 1499, true
	return fleet
}

// crashWithManyNames kills the hub in use, and starts it again once the standby has the messages. The sidecars must
// keep most of the 9,000 withdrawals to themselves, and the sites their links with the standby.
func crashWithManyNames(l *lab) {
	hub, before := carrier(l), l.proposedNames()
	healthy := l.linkIDsOf(l.gateway("i"))
	kill(l, hub)
	l.await("the failover", func() bool {
		explained, _ := l.ask(l.asked, "explain", "route", namePrefix+"b", "a") // It fails until then.
		return strings.Contains(explained, "a → i → b")
	})
	l.startNodes(hub)
	l.await("the failback", func() bool {
		_, err := l.ask(l.asked, "status", "--strict")
		return err == nil && carrier(l) == hub
	})
	withdrawals := l.proposedNames() - before
	l.t.Logf("%.0f withdrawals have reached the log", withdrawals)
	if withdrawals > 900 {
		l.t.Error("that is more than a tenth of them")
	}
	if now := l.linkIDsOf(l.gateway("i")); !maps.Equal(now, healthy) {
		l.t.Errorf("the sites' links with the standby were %v, and are %v", healthy, now)
	}
}

// linkIDsOf returns those of the links that sites have dialled to a hub.
func (l *lab) linkIDsOf(hub *machine) map[any]bool {
	ids := map[any]bool{}
	for _, link := range l.listLinks() {
		if link["dest_node_id"] == hub.id() && link["source_node_id"] != l.gateway("h").id() {
			ids[link["link_id"]] = true
		}
	}
	return ids
}

// proposedNames counts the announcements and withdrawals that all replicas have proposed.
func (l *lab) proposedNames() (count float64) {
	for _, r := range l.replicas {
		count += scrape.Parse(l.t, l.adminPage(r, "/metrics")).Series["slimcp_southbound_announcements_total"]
	}
	return count
}
