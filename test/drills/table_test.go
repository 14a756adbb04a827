//go:build drills

package drills_test

import (
	"fmt"
	"slices"
	"time"
)

// drill is a fleet and a fault. A group is a letter, and a site of its own.
type drill struct {
	name string
	layout
	// wanted is the longest outage, on TLS links too unless wantedTLS is set. If it is
	// noLoss, no message should be lost; if it is 0, there is no target.
	wanted, wantedTLS time.Duration
	// wantedFirst is the gap of the flow that returns first; wanted is then the median's.
	wantedFirst time.Duration
	// watch is how long the drill goes on after the fault at least, if not minWatch.
	watch time.Duration
	// sporadic marks a fault that hits only some messages for as long as it lasts, so that
	// messages flow between two losses. Its losses count as late only after wanted.
	sporadic bool
	// once fails the drill if a message arrives twice.
	once     bool
	only     transport
	profiles []profile // beside the default one
	before   func(*lab)
	fault    func(*lab)
	// then follows a planned change that has ended, and must cost no message. The change takes
	// one link after the other, so only its gaps are held against wanted.
	then func(*lab)
}

type layout struct {
	fleet     string        // nodes; "a2@3" is the second one of group a, and tries cp-3 first
	links     string        // pairs of groups
	talk      string        // pairs of groups whose applications send to each other
	diallers  string        // groups without an external endpoint
	service   string        // groups with an instance of a service, which group a calls
	shared    string        // a group behind one address, which leads to its first node
	pods      string        // groups whose nodes find each other by Kubernetes discovery
	podsPing  bool          // their server for peers has a keepalive
	sweep     time.Duration // reconcile_period, if not the default
	names     int           // further names that each application announces
	onGateway bool          // an application is on its group's gateway, not on a sibling
	sidecars  string        // groups whose nodes have sidecars
	haproxy   bool          // nodes connect through deploy/proxy/haproxy.cfg
	profiled  bool          // the admin listeners are sockets, and so may serve profiles
	// farReplicas puts all replicas at farSite.
	farReplicas bool
	// slowDisks gives each replica a disk whose syncs a drill can delay.
	slowDisks bool
}

type transport string

const (
	plain  transport = "plain"
	secure transport = "tls"
	mutual transport = "mtls" // It needs a sidecar at every node.
)

// profile says how replicas and nodes are configured, and what they have been through.
type profile string

const (
	standard  profile = "default"   // deploy/node, and slim-cp's defaults
	fast      profile = "fast"      // deploy/fast
	restarted profile = "restarted" // as standard, after a rolling restart: nodes cannot delete old routes
	unbounded profile = "unbounded" // nodes have no bound on their dials
	bare      profile = "bare"      // nodes have no keepalives either; there is no target
)

// leftOut matches the keys of the sample that a profile's nodes do not have.
var leftOut = map[profile]string{unbounded: "backoff", bare: "backoff|keepalive"}

const (
	noLoss     time.Duration = -1
	wantedFast               = 5 * time.Second
	s                        = time.Second
)

var (
	pair      = layout{fleet: "a1@1 b1@2", links: "ab", talk: "ab", diallers: "a"}
	dialling  = layout{fleet: "a1@2 a2@3 b1@1", links: "ab", talk: "ab", diallers: "a"}
	accepting = layout{fleet: "a1@2 a2@3 b1@1", links: "ab", talk: "ab", diallers: "b"}
	triangle  = layout{fleet: "a1@1 b1@2 c1@3", links: "ab ac bc", talk: "ab", diallers: "a"}
	chain     = layout{fleet: "a1@1 b1@2 c1@3", links: "ab bc", talk: "ac"}
	ring      = layout{fleet: "a1@1 b1@2 c1@3 d1@1", links: "ab bc cd ad", talk: "ac", diallers: "b"} // messages pass b

	silent = []profile{fast, restarted, bare}
)

var drills = []drill{
	{name: "1-dialler-stopped", layout: dialling, wanted: 3 * s, wantedTLS: 5 * s, fault: onGateway("a", stop)},
	{name: "1-dialler-killed", layout: dialling, wanted: 3 * s, wantedTLS: 5 * s, fault: onGateway("a", kill)},
	{name: "1-acceptor-stopped", layout: accepting, wanted: 3 * s, wantedTLS: 5 * s, profiles: []profile{unbounded}, fault: onGateway("a", stop)},
	{name: "1-acceptor-killed", layout: accepting, wanted: 3 * s, wantedTLS: 5 * s, fault: onGateway("a", kill)},
	{name: "2-dialler-power", layout: dialling, wanted: 20 * s, profiles: silent, fault: onGateway("a", cutPower)},
	{name: "2-acceptor-power", layout: accepting, wanted: 20 * s, profiles: silent, fault: onGateway("a", cutPower)},
	{name: "3-link-silent", layout: pair, wanted: 15 * s, profiles: silent, fault: forgetLink},
	{name: "4-link-blocked", layout: triangle, wanted: 15 * s, watch: 25 * s, only: secure, profiles: []profile{fast, unbounded}, fault: func(l *lab) {
		a, b := l.gateway("a"), l.gateway("b")
		l.net.block(a.host, b.host)
		a.run(l.t, "ss", "--kill", "--tcp", "dst", b.address.String())
		b.run(l.t, "ss", "--kill", "--tcp", "dst", a.address.String())
	}},
	{name: "5-transit-killed", layout: ring, wanted: 3 * s, fault: onGateway("b", kill)},
	{name: "6-transit-power", layout: ring, wanted: 20 * s, watch: 30 * s, profiles: silent, fault: onGateway("b", cutPower)},
	{name: "7-link-added", layout: chain, wanted: noLoss, fault: func(l *lab) { l.must("link", "add", "a", "c") }},
	{name: "7-link-added-blocked", layout: chain, wanted: noLoss, watch: 25 * s, fault: func(l *lab) {
		l.net.block(l.gateway("a").host, l.gateway("c").host)
		l.must("link", "add", "a", "c")
	}},
	{
		name: "7-transit-returns", layout: ring, wanted: noLoss,
		before: func(l *lab) {
			kill(l, l.gateway("b"))
			l.ready = time.Now().Add(leaderAge) // the group has departed by then
		},
		fault: func(l *lab) { l.startNodes(l.gateway("b")) },
	},
	{
		// The caller has no link with the site, so only slim-cp can take its route away.
		name: "8-site-killed", fleet: "a1@1 b1@2 c1@3 h1@1", links: "ah bh ac", service: "bc",
		wanted: 12 * s, sporadic: true, fault: onGateway("b", kill), // departure_grace and 2 s
	},
	{
		name: "9-link-moves", fleet: "a1@1 h1@1 h2@2 h3@3", links: "ah", talk: "ah", diallers: "a", shared: "h",
		wanted: 15 * s, profiles: []profile{fast},
		// The second node resets the connection, and the first one is not told.
		fault: func(l *lab) { l.net.lead(sharedAddress, l.group("h")[1].host) },
	},
	{
		name:  "10-follower-killed",
		fleet: "a1@2 b1@1 c1@3 d1@1 e1@3 f1@1 g1@3 h1@1 i1@3", links: "ab ac ad ae af ag ah ai", talk: "ab ac ad ae af ag ah ai", diallers: "a",
		wanted: 3 * s, wantedFirst: 1500 * time.Millisecond, only: plain, fault: onReplica(2, kill),
	},
	{
		name: "11-haproxy-no-quorum", fleet: "a1@3 b1@3", links: "ab", talk: "ab", haproxy: true, wanted: noLoss, watch: 30 * s,
		fault: func(l *lab) { kill(l, l.replicas[0]); kill(l, l.replicas[1]) },
	},
	{
		name: "11-replica-cut-off", fleet: "a1@2 a2@3 b1@1", links: "ab", talk: "ab", diallers: "b", onGateway: true, wanted: noLoss, watch: 25 * s,
		before: func(l *lab) { l.asked = l.replicas[0] },
		fault: func(l *lab) {
			own := 1 + slices.Index(l.group("a"), l.gateway("a"))
			l.net.block(l.replicas[own].host, l.replicas[0].host)
			l.net.block(l.replicas[1].host, l.replicas[2].host)
		},
	},
	podDrill("12-dialling-pod-power", "a1@2 a2@3", "a", 25*s),
	podDrill("12-accepting-pod-power", "a1@2 a2@3", "b", 25*s),
	thirdPod(podDrill("13-pod-of-three-power", "a3@3 a2@3 a1@2", "a", 0)),
	drainDrill("drain-dialler", hub("a1@2 a2@3", "a"), 2*s, transferLeader),
	drainDrill("drain-acceptor", hub("a1@2 a2@3 a3@3", spokes), 2*s, transferLeader),
	drainDrill("drain-dialler-of-three", hub("a1@2 a2@3 a3@3", "a"), 2*s, transferLeader),
	reconnected(drainDrill("drain-reconnected", hub("a1@2 a2@3 a3@3", spokes), 15*s, transferLeader)),
	drainDrill("drain-leader-killed", hub("a1@2 a2@3", "a"), 0, onReplica(1, kill)),
	// The dialling node has its stream on the leader.
	{name: "replica-killed", layout: pair, fault: onReplica(1, kill)},
	{name: "replica-stopped", layout: pair, fault: onReplica(1, stop)},
	{name: "replica-power", layout: pair, watch: 20 * s, fault: onReplica(1, cutPower)},
	{name: "replica-rolling-restart", layout: pair, fault: (*lab).restartReplicas},
	{name: "replica-no-quorum", layout: pair, fault: func(l *lab) {
		// The second one dies when no node registers any more: that could lose the node.
		kill(l, l.replicas[1])
		<-time.After(2 * s)
		kill(l, l.replicas[0])
		<-time.After(15 * s)
		l.start(l.replicas[0])
		l.start(l.replicas[1])
		l.await("a healthy cluster", func() bool { _, err := l.ask(l.asked, "cluster", "status", "--wait"); return err == nil })
	}},
}

func forgetLink(l *lab) { l.net.forget(l.gateway("a").host, l.gateway("b").host) }

func onGateway(group string, fault func(*lab, *machine)) func(*lab) {
	return func(l *lab) { fault(l, l.gateway(group)) }
}

func onReplica(number int, fault func(*lab, *machine)) func(*lab) {
	return func(l *lab) { fault(l, l.replicas[number-1]) }
}

// variant is a drill with one kind of links and one profile.
type variant struct {
	drill
	transport transport
	profile   profile
}

func (v variant) String() string { return fmt.Sprintf("%s/%s/%s", v.name, v.transport, v.profile) }

func variants() (all []variant) {
	for _, d := range slices.Concat(drills, heldDrills, hubDrills, copyDrills, podSiteDrills, echoDrills, manyNamesDrills) {
		for _, p := range append([]profile{standard}, d.profiles...) {
			for _, links := range []transport{plain, secure, mutual} {
				if links == mutual && d.sidecars != allGroups {
					continue
				}
				v := variant{d, links, p}
				switch {
				case p == bare:
					v.wanted = 0
				case p == fast:
					v.wanted = wantedFast
				case links != plain && d.wantedTLS != 0:
					v.wanted = d.wantedTLS
				}
				if d.only == "" || d.only == links {
					all = append(all, v)
				}
			}
		}
	}
	return all
}
