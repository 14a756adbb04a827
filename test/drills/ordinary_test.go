//go:build drills

package drills_test

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
)

var (
	callCount    = flag.Int("traffic.calls", 200, "multicast calls in the mesh")
	channelCount = flag.Int("traffic.channels", 50, "channels in the ring")
)

const (
	// atOnce is how many channels are open in a lab. Calls mostly wait, so twice as many are under way.
	atOnce = 8
	// callAttempts bounds the repeats of a multicast call. SLIM's library sends the request before
	// the routes to the last server have spread, and then waits for its answer in vain.
	callAttempts = 6
)

var (
	mesh          = layout{fleet: "a1@1 b1@2 c1@3 d1@1", links: "ab ac ad bc bd cd"}
	ringWithThree = layout{fleet: "a1@1 b1@2 c1@3 c2@1 c3@2 d1@3", links: "ab bc cd ad", diallers: "b"}
)

func TestTrafficMulticast(t *testing.T) { expectHarmless(t, mesh, makeMulticastCalls) }

func TestTrafficChannels(t *testing.T) { expectHarmless(t, ringWithThree, liveChannels) }

// expectHarmless does some work in a fleet without faults, with and without sidecars.
func expectHarmless(t *testing.T, fleet layout, work func(*lab) error) {
	prepare(t)
	for name, fleet := range map[string]layout{"direct": fleet, "sidecars": held(fleet)} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := startBusyLab(t, fleet)
			harm := l.harmOf(func() error {
				if err := work(l); err != nil {
					return err
				}
				return l.staysStrict()
			})
			if len(harm) > 0 {
				t.Errorf("%s\n%s\nThe logs are in %s.", strings.Join(harm, "\n"), l.state(), l.kept())
				l.keepState(harm)
			}
		})
	}
}

// startBusyLab gives each node a crowd, and each link a pair of bystanders.
func startBusyLab(t testing.TB, fleet layout) *lab {
	l := startLab(t, variant{drill{layout: fleet}, plain, standard})
	l.startCrowds(l.nodes...)
	var pairs [][2]*machine
	for pair := range strings.FieldsSeq(l.links) {
		far := l.group(pair[1:])
		pairs = append(pairs, [2]*machine{l.group(pair[:1])[0], far[len(far)-1]})
	}
	l.startBystanders(pairs...)
	return l
}

// staysStrict asks for the verdict until the leader has looked at each group twice, since a
// finding about siblings comes no earlier.
func (l *lab) staysStrict() error {
	for end, tick := time.Now().Add(2*looked), time.Tick(3*s); time.Now().Before(end); <-tick {
		if out, err := l.ask(l.asked, "status", "--strict", "--wait", "--timeout", "30s"); err != nil {
			return fmt.Errorf("status --strict --wait: %w\n%s", err, out)
		}
	}
	return nil
}

// repeat does numbered jobs side by side, until one fails.
func (l *lab) repeat(count, width int, job func(number int) error) error {
	jobs, ctx := errgroup.WithContext(l.t.Context())
	jobs.SetLimit(width)
	for number := 0; number < count && ctx.Err() == nil; number++ {
		jobs.Go(func() error { return job(number) })
	}
	return jobs.Wait()
}

// draw returns some nodes, of which several may be the same.
func draw(random *rand.Rand, count int, nodes []*machine) (drawn []*machine) {
	for _, i := range random.Perm(2 * len(nodes))[:count] {
		drawn = append(drawn, nodes[i/2])
	}
	return drawn
}

func liveChannels(l *lab) error {
	return l.repeat(*channelCount, atOnce, func(number int) error {
		nodes := draw(rand.New(rand.NewPCG(uint64(number), 0)), 4, l.nodes)
		if number%2 == 0 {
			nodes[1] = nodes[0] // That node stays in the channel when the member leaves.
		}
		return liveChannel(fmt.Sprint("room", number), nodes, farewells[number%len(farewells)])
	})
}

// makeMulticastCalls has a new client make each call, to the servers of all nodes but one.
func makeMulticastCalls(l *lab) error {
	var servers []string
	for _, n := range l.nodes {
		server := guest{n.crowd, "server-" + n.name}
		if err := cmp.Or(server.tell("start")().err, server.tell("serve")().err); err != nil {
			return err
		}
		servers = append(servers, server.name)
	}
	var repeats atomic.Int64
	defer func() { l.t.Logf("%d calls were repeats", repeats.Load()) }()
	return l.repeat(*callCount, 2*atOnce, func(number int) error {
		client := guest{l.nodes[number%len(l.nodes)].crowd, fmt.Sprint("client", number)}
		omitted := servers[number/len(l.nodes)%len(servers)]
		called := strings.Join(where(servers, func(name string) bool { return name != omitted }), " ")
		defer func() { client.tell("hang_up"); client.tell("quit")() }()
		started, dialled := client.tell("start"), client.tell("dial", called)
		last := cmp.Or(started(), dialled())
		if last.err != nil {
			return last.err
		}
		for attempt := range callAttempts {
			if last = client.tell("multicast", fmt.Sprintf("%s:%d", client.name, attempt))(); last.err == nil {
				break
			}
			repeats.Add(1)
			// A repeat finds the routes in place. But a channel whose set-up was given up can stay
			// deaf to a server, so it is not kept for long.
			if attempt%2 == 1 || strings.Contains(last.err.Error(), "session setup") {
				client.tell("hang_up")
				client.tell("dial", called)
			}
		}
		if last.err == nil && last.result != called {
			return fmt.Errorf("%s has called %q, and %q have answered", client.name, called, last.result)
		}
		return last.err
	})
}
