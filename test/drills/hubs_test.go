//go:build drills

package drills_test

import (
	"strings"
)

// twoHubs is the topology of the guides: the sites a, b and c dial the hubs h and i.
var twoHubs = held(layout{fleet: "a1@1 b1@2 c1@3 h1@1 i1@2", links: "ah ai bh bi ch ci hi", talk: "ab ac bc", diallers: "abc"})

var hubDrills = []drill{
	// The watch outlasts the departure of the hub, which changes links and routes once more.
	{name: "held-hub-power", layout: twoHubs, wanted: 5 * s, watch: 30 * s, only: mutual, once: true, fault: func(l *lab) { cutPower(l, carrier(l)) }},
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
