//go:build drills

package drills_test

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

var (
	callCells = flag.String("calls.cells", "", "cells of BenchmarkCalls to measure, as regular expressions for the start of "+
		"SETUP/LINE/CALL/PACE: low-latency/50ms/(session|rpc),.*/20ms/session/back-to-back")
	callTime = flag.Duration("calls.time", 2*time.Second, "how long BenchmarkCalls repeats the calls of a cell, but for those of the SDK")
)

const (
	// minCalls is the least number of calls that count in a cell. One more comes before them.
	minCalls = 5
	// maxCallTime keeps a cell within the time that crowd.py gives an order.
	maxCallTime = 15 * time.Second
	// closedPort is a port on which no computer of a lab listens.
	closedPort = 9
	sdkAgent   = "org/agents/signer"
)

// callSetup is a way in which the hub and the sites join.
type callSetup struct {
	name, title string
	// flags are those of "group join" for all three.
	flags string
}

var (
	withoutSidecars = callSetup{"no-sidecars", "Without sidecars", "--no-sidecar"}
	defaultFiles    = callSetup{"default", "Default", ""}
	lowLatency      = callSetup{"low-latency", "`--low-latency`", "--low-latency"}
	// olderFiles has the default files and the binaries of -before.
	olderFiles = callSetup{"before", "Before", ""}
)

// callKind is what an application does for one answer.
type callKind struct {
	name, title string
	// verb and server are the order for crowd.py. They are empty for the SDK.
	verb, server string
}

// callPace is the time between an answer and the next call.
type callPace struct {
	name  string
	pause time.Duration
}

var (
	// callLines are the round trips between each site and the hub.
	callLines = []time.Duration{0, 20 * time.Millisecond, 50 * time.Millisecond}
	callKinds = []callKind{
		{"session", "in a session", "time_session_calls", "agent"},
		{"rpc", "by SlimRPC", "time_rpc_calls", "server"},
		{"new-session", "in a new session", "time_new_sessions", "agent"},
		{name: "sdk", title: "by the SDK"},
	}
	// Linux delays acknowledgements by the pattern of the traffic, so the two paces differ.
	callPaces = []callPace{{"back-to-back", 0}, {"paused", 500 * time.Millisecond}}
)

// callCell is one figure of the benchmark.
type callCell struct {
	setup callSetup
	line  time.Duration
	kind  callKind
	pace  callPace
}

func (c callCell) String() string {
	return fmt.Sprintf("%s/%dms/%s/%s", c.setup.name, c.line.Milliseconds(), c.kind.name, c.pace.name)
}

// callFigure has the median time of a cell's calls, and the sum of the two lines' round trips just before them.
type callFigure struct{ call, path time.Duration }

// BenchmarkCalls prints how long a real application waits for the answer of an agent at another site.
func BenchmarkCalls(b *testing.B) {
	if *callTime > maxCallTime {
		b.Fatalf("-calls.time: accepted is at most %v", maxCallTime)
	}
	wanted, err := regexp.Compile("^(" + strings.ReplaceAll(*callCells, ",", "|") + ")")
	must.Succeed(b, err)
	prepare(b)
	current := binaries
	setups := []callSetup{withoutSidecars, defaultFiles, lowLatency}
	if *older != "" {
		setups = append(setups, olderFiles)
	}
	figures := callTable{}
	for _, setup := range setups {
		cells := where(cellsOf(setup), func(c callCell) bool { return wanted.MatchString(c.String()) })
		if len(cells) == 0 {
			continue
		}
		b.Run(setup.name, func(b *testing.B) {
			if binaries = current; setup == olderFiles {
				binaries = process.Binaries(*older)
			}
			l := startCallLab(b, setup, slices.ContainsFunc(cells, func(c callCell) bool { return c.kind.verb == "" }))
			for _, cell := range cells {
				figures[cell] = l.measure(cell)
				fmt.Printf("%-42s %s\n", cell, figures.format(cell))
			}
		})
	}
	if len(figures) == 0 {
		b.Fatalf("no cell was measured; -calls.cells is %q", *callCells)
	}
	figures.print(setups)
}

func cellsOf(setup callSetup) (cells []callCell) {
	for _, line := range callLines {
		for _, kind := range callKinds {
			for _, pace := range callPaces {
				cells = append(cells, callCell{setup, line, kind, pace})
			}
		}
	}
	return cells
}

// callLab is a fleet of the guides with one hub. The callers are in Berlin, and the agents in Paris.
type callLab struct {
	*guideLab
	setup              callSetup
	hub, berlin, paris *computer
	caller             guest
	sdk                sdkLab
	sdkClients         int
}

func startCallLab(b *testing.B, setup callSetup, withSDK bool) *callLab {
	l := &callLab{guideLab: newGuideLab(b), setup: setup}
	l.sdk.lab = l.lab
	if withSDK { // The SDK loads while the fleet starts.
		l.sdk.startDriverOn(l.desk.host, guideNodeURL)
	}
	l.deploy()
	l.hub, l.berlin, l.paris = l.addComputer("hub-a", 0), l.addComputer("berlin", 0), l.addComputer("paris", 0)
	flags, hubFlags := setup.flags, fmt.Sprint(" --external-endpoint hub-a.example.org:", guideLinkPort)
	if ca := l.lab.ca; setup == withoutSidecars {
		ca.Issue(b, "hub", "hub-a.example.org")
		flags += " --link-ca-file " + ca.CA()
		hubFlags += fmt.Sprintf(" --cert-file %s --key-file %s", ca.Path("hub.pem"), ca.Path("hub.key"))
	}
	l.joinWith(l.hub, flags+hubFlags)
	l.joinWith(l.berlin, flags)
	l.joinWith(l.paris, flags)
	const converge = "slim-cp status --wait --expect-groups hub-a,berlin,paris"
	l.shell(l.desk, converge)

	agent := l.lab.spawn("agent", l.paris.command(python, "app.py", l.endpointAt(l.paris), "agent"))
	server := l.startGuest(l.paris, "server")
	l.caller = l.startGuest(l.berlin, "caller")
	must.Succeed(b, server.tell("serve")().err)
	agent.WaitStdout(b, "ready", setupTime)
	if withSDK {
		l.forkSDK(l.paris, sdkAgent, nil)
		l.sdk.driver.WaitStdout(b, "serving "+sdkAgent, 2*setupTime)
	}
	l.shell(l.desk, converge)
	return l
}

// endpointAt returns where the applications of a site connect.
func (l *callLab) endpointAt(site *computer) string {
	if l.setup == lowLatency {
		return "unix://" + site.path(strings.TrimPrefix(guideSocket, "unix://"))
	}
	return guideNodeURL
}

func (l *callLab) startGuest(site *computer, name string) guest {
	p := l.lab.spawn(name, site.command(python, "crowd.py", l.endpointAt(site)))
	g := guest{newCrowd(l.lab, nil, p), name}
	must.Succeed(l.t, g.tell("start")().err)
	return g
}

func (l *callLab) forkSDK(site *computer, name string, calls []sdkCall) {
	line, err := json.Marshal(sdkApp{Name: name, Namespace: site.namespacePath(), Endpoint: l.endpointAt(site), Calls: calls})
	must.Succeed(l.t, err)
	l.sdk.driver.WriteLine(l.t, string(line))
}

func (l *callLab) measure(cell callCell) callFigure {
	var path time.Duration
	for _, site := range []*computer{l.berlin, l.paris} {
		l.lab.net.setRoundTrip(site.host, cell.line)
		path += l.roundTripToHub(site)
	}
	timeCalls := l.timeCrowdCalls
	if cell.kind.verb == "" {
		timeCalls = l.timeSDKCalls
	}
	// The first call does not count, since it may open a session or wait for a route.
	return callFigure{medianTime(timeCalls(cell)[1:]), path}
}

// roundTripToHub measures a site's line by connections that the hub's kernel refuses.
func (l *callLab) roundTripToHub(site *computer) time.Duration {
	var took []time.Duration
	for range minCalls {
		began := time.Now()
		if _, err := site.dial(netip.AddrPortFrom(l.hub.address, closedPort)); !errors.Is(err, syscall.ECONNREFUSED) {
			l.t.Fatalf("%s dials a closed port of the hub: got %v, want a refusal", site.name, err)
		}
		took = append(took, time.Since(began))
	}
	return slices.Min(took) // A busy machine can only add time, which would flatter the multiples.
}

func (l *callLab) timeCrowdCalls(cell callCell) (took []time.Duration) {
	answer := l.caller.tell(cell.kind.verb, cell.kind.server,
		fmt.Sprint(1+minCalls), fmt.Sprint(callTime.Seconds()), fmt.Sprint(cell.pace.pause.Seconds()))()
	must.Succeed(l.t, answer.err)
	for word := range strings.FieldsSeq(answer.result) {
		one, err := time.ParseDuration(word + "s")
		must.Succeed(l.t, err)
		took = append(took, one)
	}
	return took
}

func (l *callLab) timeSDKCalls(cell callCell) (took []time.Duration) {
	call := requestTo(sdkAgent)
	call.LimitSeconds, call.PauseSeconds = otherLimit.Seconds(), cell.pace.pause.Seconds()
	l.sdkClients++
	client := fmt.Sprint("caller-", l.sdkClients)
	l.forkSDK(l.berlin, "org/"+client+"/at-berlin", slices.Repeat([]sdkCall{call}, 1+minCalls))
	l.await("the calls of the SDK", func() bool { return len(l.sdk.resultsOf(client)) > minCalls })
	for _, result := range l.sdk.resultsOf(client) {
		if result.Error != "" {
			l.t.Fatalf("%s: %s", cell, result.Error)
		}
		took = append(took, result.Ended.Sub(result.began()))
	}
	return took
}

func medianTime(times []time.Duration) time.Duration {
	return median(times, func(d time.Duration) time.Duration { return d })
}
