//go:build e2e

package scale_test

import (
	"flag"
	"fmt"
	"regexp"
	"runtime/debug"
	"strconv"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

var (
	withMemory  = flag.Bool("memory", false, "run the tests under limits of memory; as root")
	memoryLimit = flag.Int("limit", 0, "MiB for each replica in the cases two-hubs; as root")
)

func hubScenarios() (all []scenario) {
	for _, size := range [][2]int{{20, 1000}, {100, 2000}, {100, 10_000}, {200, 10_000}} {
		all = append(all, hubScenario(size[0], size[1]))
	}
	return append(all, hubFaultScenarios()...)
}

func hubScenario(sites, names int) scenario {
	return scenario{
		name: fmt.Sprintf("two-hubs-%d-sites-%d-names", sites, names), twoHubs: true, groups: sites, names: names / sites, replicas: 3,
	}
}

// limited returns the binaries with the memory limit of the flag, if that is set.
func (r *run) limited(binaries process.Binaries) process.Binaries {
	if *memoryLimit > 0 {
		return binaries.LimitedTo(r, *memoryLimit)
	}
	return binaries
}

// measureHubs takes the fleet of the guides through the events of its hubs.
func (r *run) measureHubs(binaries process.Binaries) {
	if r.failHub != nil {
		r.measureHubFault(binaries)
		return
	}
	f := newHubFleet(r.B, r.limited(binaries), r.replicas, r.groups, r.groups*r.names)
	r.members = f.members
	cold := r.hubEvent(f, "cold start", func() {
		f.moveBy(f.boot)
		f.awaitWhole()
	})
	_, r.coldPeak = f.members[0].Megabytes(r)
	r.hubEvent(f, "20 changes a second", func() { f.churn(*churnTime) })
	r.hubEvent(f, "stepping aside", func() {
		f.moveBy(func() {
			set := f.set.Load()
			if _, err := f.hub.sidecar.StepAside(r.Context()); err != nil {
				r.Log(err)
			}
			r.wantNone("routes had not moved when the hub stopped", float64(max(0, set+f.routes-f.set.Load())))
		})
	})
	r.hubEvent(f, "return", func() {
		f.hub.node.Kill()
		f.hub.powerOff()
		f.moveBy(f.hub.boot)
		f.awaitWhole()
	})
	r.note("spare's restart: processor time to a cold start's", r.hubEvent(f, "spare's restart", f.restartSpare)/cold)
	// The simulated nodes set the pace here, unlike in measureHubFault. But only they can show that messages arrive.
	r.hubEvent(f, "power loss", func() { f.moveBy(f.hub.powerOff) })
	if _, peak := f.members[0].Megabytes(r); r.earlier != nil && r.earlier.coldPeak > 0 {
		r.note("leader's peak memory to the earlier cold start's", peak/r.earlier.coldPeak)
	}
	r.harm = append(r.harm, f.harm()...)
	r.wantNone("defects of delivery", float64(len(f.network.Sample(simulator.OneNode, 500).Complete(simulator.Everything))))
}

// hubEvent notes what an event costs until the leader is quiet, and returns the leader's processor time.
func (r *run) hubEvent(f *hubFleet, what string, happen func()) (seconds float64) {
	leader, site := f.members[0], f.sites[0]
	defer r.profile(leader, "."+what)()
	used, sent, begun := leader.ProcessorSeconds(r), site.sent.Load(), time.Now()
	happen()
	r.note(what+": takes, s", time.Since(begun).Seconds())
	f.awaitQuiet()
	seconds = leader.ProcessorSeconds(r) - used
	_, peak := leader.Megabytes(r)
	r.note(what+": leader's processor time, s", seconds)
	r.note(what+": leader's peak memory so far, MB", peak)
	r.note(what+": a site sends, KB", float64(site.sent.Load()-sent)/1000)
	return seconds
}

// With the most names that its limit admits, a replica lives through the restart and the loss of a hub.
func TestHubsFailAtTheMemoryLimit(t *testing.T) {
	if !*withMemory {
		t.Skip("it takes minutes: make memory")
	}
	binaries, err := process.Build()
	if err != nil {
		t.Fatal(err)
	}
	defer debug.SetGCPercent(debug.SetGCPercent(200)) // The fleet takes the replica's processors.
	limit := regexp.MustCompile(`memory is enough for \d+ names, and the fleet has (\d+)`)
	for _, c := range []struct{ mebibytes, sites, names int }{{128, 14, 16_800}, {128, 100, 6000}, {256, 40, 28_000}, {512, 20, 76_000}} {
		t.Run(fmt.Sprintf("%dMiB-%dsites", c.mebibytes, c.sites), func(t *testing.T) {
			f := newHubFleet(t, binaries.LimitedTo(t, c.mebibytes), 1, c.sites, c.names)
			f.boot()
			var names int
			f.until("at its limit", 2*time.Second, func() bool {
				before := names
				if found := limit.FindStringSubmatch(f.awaitStatus(c.sites + 2)); found != nil {
					names, _ = strconv.Atoi(found[1]) // These are digits.
				}
				return names > 0 && names == before
			})
			f.routes = int64(names * (c.sites - 1))
			_, cold := f.members[0].Megabytes(t)
			f.restartSpare()
			f.moveBy(f.hub.powerOff)
			f.awaitQuiet()
			_, peak := f.members[0].Megabytes(t)
			t.Logf("%d names: peak memory %.0f MB after the cold start, and %.0f MB in the end", names, cold, peak)
			if harm := f.harm(); len(harm) > 0 {
				t.Error(harm)
			}
		})
	}
}
