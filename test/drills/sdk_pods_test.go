//go:build drills

package drills_test

import (
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

var podBroadcasts = flag.Int("sdk.pods.broadcasts", 20, "broadcasts to the site of two pods in TestSDKAtPods")

// sitesOfPods has two sites of two pods, and one of three.
var sitesOfPods = held(layout{
	fleet: "a1@1 a2@1 b1@2 b2@2 c1@3 c2@3 c3@3 h1@1 i1@2", links: "ah ai bh bi ch ci hi",
	diallers: "abc", pods: "abc", podsPing: true, farReplicas: true,
})

// Each pod has an agent, and no broadcast has a topic. So each channel has an agent's name, and one member at each pod.
// A route that it left behind would cost a link, or cut that agent off (protocol N14).
func TestSDKAtPods(t *testing.T) {
	prepare(t)
	l := &sdkLab{lab: startLab(t, variant{drill{layout: sitesOfPods}, mutual, standard})}
	l.startDriver()
	l.startPodAgents()
	keepingLinks(func(*lab) {
		l.broadcastToPods("steady", "b", *podBroadcasts, func() {})
		l.broadcastToPods("troubled", "c", 6, func() {
			transferLeader(l.lab)
			l.await("a broadcast under the new leader", func() bool { return len(l.resultsOf("troubled")) > 1 })
			transferLeader(l.lab)
		})
		l.interruptBusyChannel()
		poll(2*aftermath, func() bool { return len(l.replacements()) > 0 })
		l.expectAnswersAtPods()
	})(l.lab)
	l.must("status", "--strict", "--wait")
	if t.Failed() {
		l.keepState(nil)
	}
}

func agentAt(pod *machine) string { return "org/agents/at-" + pod.name }

func (l *sdkLab) agentPods() []*machine { return slices.Concat(l.group("b"), l.group("c")) }

func (l *sdkLab) startPodAgents() {
	for _, pod := range l.agentPods() {
		l.forkAt(pod, agentAt(pod))
		l.driver.WaitStdout(l.t, "serving "+agentAt(pod), 2*setupTime)
	}
	l.awaitRoutes(len(l.agentPods()))
}

// broadcastToPods has each pod of site a make its share of the broadcasts. Each agent is the first in turn.
func (l *sdkLab) broadcastToPods(clients, group string, count int, meanwhile func()) {
	var agents []string
	for _, pod := range l.group(group) {
		agents = append(agents, agentAt(pod))
	}
	made := 0
	for i, pod := range l.group("a") {
		var calls []sdkCall
		for ; made < count*(i+1)/len(l.group("a")); made++ {
			agents = slices.Concat(agents[1:], agents[:1])
			calls = append(calls, sdkCall{Kind: "broadcast", Agents: agents, LimitSeconds: otherLimit.Seconds()})
		}
		l.forkAt(pod, fmt.Sprintf("org/%s/at-%s", clients, pod.name), calls...)
		if i == 0 {
			meanwhile()
		}
		l.awaitCalls(clients, made)
	}
	l.expectAnswers(clients, count, sdkPercent)
}

// expectAnswersAtPods has a new client at each pod call each agent. A dead route may take only every second call.
func (l *sdkLab) expectAnswersAtPods() {
	var calls []sdkCall
	for _, pod := range l.agentPods() {
		calls = append(calls, requestTo(agentAt(pod)), requestTo(agentAt(pod)))
	}
	pods := slices.Concat(l.group("a"), l.agentPods())
	for i, pod := range pods {
		l.forkAt(pod, "org/everywhere/at-"+pod.name, calls...)
		l.awaitCalls("everywhere", (i+1)*len(calls))
	}
	l.expectAnswers("everywhere", len(pods)*len(calls), 100)
}

// interruptBusyChannel measures what pins cost a channel without retries, and what a move of its routes does. Then
// another leader sends the gateway the full state of a dial. The channels must leave no route behind.
func (l *sdkLab) interruptBusyChannel() {
	const channels = 5
	far, gateway := l.gateway("a"), l.gateway("c")
	pod := where(l.group("c"), func(n *machine) bool { return n != gateway })[0]
	l.startCrowds(far, gateway, pod)
	var busy []*channel
	var pins []time.Duration
	for i := range channels {
		c := openChannel(fmt.Sprint("busy", i), far)
		must.Succeed(l.t, c.gather(pod))
		busy, pins = append(busy, c), append(pins, l.gapOf(c, func() { must.Succeed(l.t, c.join(gateway)().err) }))
	}
	hub := l.gateway("h")
	move := l.gapOf(busy[0], func() { l.must("node", "drain", hub.id(), "--timeout", "1m") })
	l.must("node", "undrain", hub.id())
	l.awaitFleet()
	slices.Sort(pins)
	l.t.Logf("a busy channel loses its messages for %v in %d pins, and for %v in a move", pins, channels, move)
	if median := pins[channels/2]; median > move {
		l.t.Errorf("a pin takes %v, and a move only %v", median, move)
	}

	must.Succeed(l.t, busy[1].remove(2)().err) // The next leader cannot know that the routes of this channel are pinned.
	transferLeader(l.lab)
	l.awaitFleet()
	dials := l.dialsOf("c")
	restartSidecar(l.lab, l.gateway("i"))
	l.await("a new link with the spare", func() bool { return l.dialsOf("c") > dials })
	l.awaitFleet()
	for _, c := range busy {
		must.Succeed(l.t, c.converse(spreadTime))
		must.Succeed(l.t, c.moderator().tell("close")().err)
	}
	l.expectNoRouteOf(regexp.MustCompile(`/busy\d+/`))
}

// dialsOf counts the links that a group's nodes have made by a full state.
func (l *sdkLab) dialsOf(group string) (count int) {
	for _, n := range l.group(group) {
		count += strings.Count(n.Text(process.Stdout), "desired state: creating connection")
	}
	return count
}

// gapOf lets a channel's first guest speak without a pause during some work. It returns the longest time in which the
// moderator has missed all that was said.
func (l *sdkLab) gapOf(c *channel, work func()) (longest time.Duration) {
	const period = 5 * time.Millisecond
	round := c.rounds
	text := func(number int) string { return fmt.Sprint(c.name, ":", round, ":", number) }
	speaker, stop, spoken := c.members[1], make(chan struct{}), make(chan []time.Time, 1)
	go func() {
		var times []time.Time
		for tick := time.Tick(period); ; {
			select {
			case <-tick:
				speaker.tell("say", text(len(times)))
				times = append(times, time.Now())
			case <-stop:
				spoken <- times
				return
			}
		}
	}()
	func() {
		defer close(stop) // The work may end the test.
		l.await("the first message", func() bool { return c.moderator().hasHeard(text(0)) })
		work()
		l.awaitFleet()
	}()
	times := append(<-spoken, time.Now())
	must.Succeed(l.t, c.converse(spreadTime)) // Messages keep their order, so all that will arrive has arrived.
	for number, firstMissed := 0, 0; number < len(times)-1; number++ {
		if c.moderator().hasHeard(text(number)) {
			firstMissed = number + 1
		}
		longest = max(longest, times[number+1].Sub(times[firstMissed]))
	}
	return longest.Round(time.Millisecond)
}

// expectNoRouteOf waits until no node has a route of some names, over a link or to a peer.
func (l *sdkLab) expectNoRouteOf(names *regexp.Regexp) {
	for _, n := range l.nodes {
		var routes string
		if !poll(2*aftermath, func() bool { routes = l.must("route", "list", "-n", n.id()); return !names.MatchString(routes) }) {
			l.t.Errorf("%s keeps a route of %s:\n%s", n.id(), names, routes)
		}
	}
}
