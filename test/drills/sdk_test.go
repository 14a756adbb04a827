//go:build drills

package drills_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

var (
	sdkClients    = flag.Int("sdk.clients", 100, "new clients in TestSDK")
	sdkBroadcasts = flag.Int("sdk.broadcasts", 50, "broadcasts in TestSDK")
	// An open channel draws calls to the agent whose name it has, also at one node without a control plane.
	sdkNamesakes = flag.Bool("sdk.namesakes", false, "the new clients of TestSDK also call the agents after which open channels are named")
)

const (
	sdkPython = "../interop/sdk/venv/bin/python"
	sdkNames  = 2000
	// sdkPercent is the share of the new clients, and that of the broadcasts, which must get their answers.
	sdkPercent = 97
	// sdkClientPeriod spreads the new clients over the time that the broadcasts take.
	sdkClientPeriod = 600 * time.Millisecond

	// The SDK repeats a lost message after 6 s in a request, after 60 s in a broadcast and after 90 s in a stream.
	// So a call that ends within its limit has needed no retry.
	requestLimit, otherLimit = 6 * time.Second, 20 * time.Second
)

// agentGroups are a site and the hub in use. Each has two agents.
var agentGroups = []string{"b", "h"}

// sdkApp is a client that makes its calls in turn, or without calls an agent.
type sdkApp struct {
	Name      string    `json:"name"`
	Namespace string    `json:"namespace"`
	Calls     []sdkCall `json:"calls"`
	// Endpoint is empty if the application connects to that of the driver.
	Endpoint string `json:"endpoint"`
}

type sdkCall struct {
	Kind         string   `json:"kind"`
	Agents       []string `json:"agents"`
	Topic        string   `json:"topic"`
	LimitSeconds float64  `json:"limit"`
	PauseSeconds float64  `json:"pause"`
}

type sdkResult struct {
	Client, Error string
	Call          sdkCall
	Seconds       float64
	Ended         time.Time
}

func (r sdkResult) began() time.Time {
	return r.Ended.Add(-time.Duration(r.Seconds * float64(time.Second)))
}

// sdkLab is a lab with sdk.py.
type sdkLab struct {
	*lab
	driver *process.Process
}

// New clients of agntcy-app-sdk call at once, while others broadcast to the same agents.
func TestSDK(t *testing.T) {
	prepare(t)
	l := startSDKLab(t)
	keepingLinks(func(*lab) {
		l.startBroadcasters()
		l.startNewClients()
		l.expectAnswers("new", *sdkClients, sdkPercent)
		l.expectAnswers("broadcaster", *sdkBroadcasts, sdkPercent)
		l.expectAnswersAfterBroadcasts()

		// A leftover route costs a link only when its name has not counted as a channel for some time.
		poll(2*aftermath, func() bool { return len(l.replacements()) > 0 })
		l.expectAnswersAtHome()
	})(l.lab)
	l.must("status", "--strict", "--wait")
	if t.Failed() {
		l.keepState(nil)
	}
}

// startFarLab returns the fleet of the guides without applications. Its replicas are 80 ms from all nodes.
func startFarLab(t testing.TB) *lab {
	fleet := twoHubs
	fleet.talk, fleet.farReplicas = "", true
	return startLab(t, variant{drill{layout: fleet}, mutual, standard})
}

// awaitRoutes returns when the fleet has at least so many names, and all their routes.
func (l *lab) awaitRoutes(names int) {
	l.await("the names", func() bool {
		var list struct{ Names []object }
		out, err := l.ask(l.asked, "name", "list", "-o", "json")
		return err == nil && json.Unmarshal([]byte(out), &list) == nil && len(list.Names) >= names
	})
	l.await("a leader of some age", func() bool { return time.Now().After(l.ready) })
	l.awaitFleet()
}

func (l *sdkLab) startDriver() {
	l.startDriverOn(l.nodes[0].host, fmt.Sprint("http://127.0.0.1:", localPort))
}

func (l *sdkLab) startDriverOn(h *host, endpoint string) {
	if _, err := os.Stat(sdkPython); err != nil {
		l.t.Fatalf("%v: run \"make sdk\", which installs it", err)
	}
	// In a namespace of processes, all forks end with the driver.
	l.driver = l.spawn("sdk", h.command("unshare", "--pid", "--kill-child", sdkPython, "-I", "sdk.py", endpoint))
}

func startSDKLab(t *testing.T) *sdkLab {
	l := &sdkLab{lab: startFarLab(t)}
	l.startDriver()
	for _, n := range l.nodes {
		args := []string{"idle-" + n.name}
		for number := 1; number < sdkNames/len(l.nodes); number++ {
			args = append(args, fmt.Sprintf("serve:idle-%s-%d", n.name, number))
		}
		l.startApp(n, args...)
	}
	names := sdkNames
	for _, group := range agentGroups {
		for _, agent := range agentsAt(group) {
			l.fork(group, agent)
			l.driver.WaitStdout(t, "serving "+agent, 2*setupTime)
			names++
		}
	}
	l.awaitRoutes(names)
	return l
}

func agentsAt(group string) []string {
	return []string{"org/agents/first-at-" + group, "org/agents/second-at-" + group}
}

func (l *sdkLab) fork(group, name string, calls ...sdkCall) {
	l.forkAt(l.gateway(group), name, calls...)
}

func (l *sdkLab) forkAt(n *machine, name string, calls ...sdkCall) {
	line, err := json.Marshal(sdkApp{Name: name, Namespace: n.namespacePath(), Calls: calls})
	must.Succeed(l.t, err)
	l.driver.WriteLine(l.t, string(line))
}

// startBroadcasters has one client broadcast to the agents of the site, and another to those of the hub.
// Every second call has no topic, so its channel gets the name of the first agent.
func (l *sdkLab) startBroadcasters() {
	for i, group := range []string{"a", "c"} {
		var calls []sdkCall
		for number := i; number < *sdkBroadcasts; number += len(agentGroups) {
			call := sdkCall{Kind: "broadcast", Agents: agentsAt(agentGroups[i]), LimitSeconds: otherLimit.Seconds()}
			if len(calls)%2 == i {
				call.Topic = fmt.Sprint("org/topics/", number)
			}
			calls = append(calls, call)
		}
		l.fork(group, "org/broadcaster/at-"+group, calls...)
	}
}

// startNewClients has each client make one call that crosses a link.
func (l *sdkLab) startNewClients() {
	ways := []struct{ from, to string }{{"a", "b"}, {"a", "h"}, {"c", "b"}, {"c", "h"}, {"h", "b"}, {"b", "h"}}
	tick := time.Tick(sdkClientPeriod)
	for number := range *sdkClients {
		<-tick
		way, round := ways[number%len(ways)], number/len(ways)
		call := requestTo(agentsAt(way.to)[1])
		if *sdkNamesakes {
			call = requestTo(agentsAt(way.to)[round/2%2])
		}
		if round%2 == 1 {
			call.Kind, call.LimitSeconds = "stream", otherLimit.Seconds()
		}
		l.fork(way.from, fmt.Sprintf("org/new/%d-at-%s", number, way.from), call)
	}
}

func requestTo(agent string) sdkCall {
	return sdkCall{Kind: "request", Agents: []string{agent}, LimitSeconds: requestLimit.Seconds()}
}

// expectAnswersAfterBroadcasts calls an agent as soon as a channel with its name has closed. That channel has had a
// member at another site, to which the hub must not send the call.
func (l *sdkLab) expectAnswersAfterBroadcasts() {
	agents := []string{agentsAt("h")[0], agentsAt("b")[1]}
	broadcast := sdkCall{Kind: "broadcast", Agents: agents, LimitSeconds: otherLimit.Seconds()}
	calls := slices.Repeat([]sdkCall{broadcast, broadcast, requestTo(agents[0])}, 2)
	l.fork("a", "org/hasty/at-a", calls...)
	l.expectAnswers("hasty", len(calls), 100)
}

// expectAnswersAtHome finds a leftover route of a channel, which would lead these calls away from their node.
func (l *sdkLab) expectAnswersAtHome() {
	const callsEach = 5
	for _, group := range agentGroups {
		l.fork(group, "org/local/at-"+group, slices.Repeat([]sdkCall{requestTo(agentsAt(group)[0])}, callsEach)...)
	}
	l.expectAnswers("local", callsEach*len(agentGroups), 100)
}

// resultsOf returns the ended calls of the clients whose names have this second part.
func (l *sdkLab) resultsOf(clients string) (results []sdkResult) {
	for _, line := range l.driver.Lines() {
		if text, isResult := strings.CutPrefix(line.Text, "called "); isResult {
			var r sdkResult
			must.Succeed(l.t, json.Unmarshal([]byte(text), &r))
			results = append(results, r)
		}
	}
	return where(results, func(r sdkResult) bool { return strings.HasPrefix(r.Client, "org/"+clients+"/") })
}

// metNamesake reports whether a call began while another client's channel had the name of its agent.
func (l *sdkLab) metNamesake(r sdkResult) bool {
	const margin = 500 * time.Millisecond // A request waits for its routes, and a channel's routes outlast it.
	return slices.ContainsFunc(l.resultsOf("broadcaster"), func(b sdkResult) bool {
		isNamesake := b.Client != r.Client && b.Call.Topic == "" && b.Call.Agents[0] == r.Call.Agents[0]
		return isNamesake && r.began().After(b.began().Add(-margin)) && r.began().Before(b.Ended.Add(margin))
	})
}

func (l *sdkLab) awaitCalls(clients string, calls int) {
	for ended := range calls {
		l.await("the end of a call", func() bool { return len(l.resultsOf(clients)) > ended })
	}
}

// expectAnswers waits for so many calls, and logs each miss with its time, by which the logs can be searched.
func (l *sdkLab) expectAnswers(clients string, calls, percent int) {
	l.awaitCalls(clients, calls)
	var took []float64
	for _, r := range l.resultsOf(clients) {
		if r.Error == "" && r.Seconds < r.Call.LimitSeconds {
			took = append(took, r.Seconds)
			continue
		}
		l.t.Logf("miss at %s, after %.1f s: %s: %+v: %s; a channel had the agent's name: %t",
			r.Ended.Format(time.StampMilli), r.Seconds, r.Client, r.Call, r.Error, l.metNamesake(r))
	}
	if len(took) > 0 {
		slices.Sort(took)
		l.t.Logf("%s: %d of %d calls are answered; median %.1f s, slowest %.1f s", clients, len(took), calls, took[len(took)/2], slices.Max(took))
	}
	if 100*len(took) < percent*calls {
		l.t.Errorf("%s: %d of %d calls are answered without a retry, want %d %%", clients, len(took), calls, percent)
	}
}
