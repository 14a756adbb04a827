//go:build e2e

package scale_test

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// siteRoundTrip is the time from a machine to the leader and back, in the cases with stand-ins.
const siteRoundTrip = 50 * time.Millisecond

// hubFaults are the ways in which the hub in use fails.
var hubFaults = []struct {
	name string
	fail func(*machine)
}{
	{"crash", func(hub *machine) { hub.node.Kill() }},
	{"power-loss", (*machine).powerOff},
}

// hubFaultScenarios have one replica, so that the leader has the processors to itself.
func hubFaultScenarios() (all []scenario) {
	for _, size := range [][2]int{{20, 1000}, {20, 3000}, {20, 10_000}, {100, 2000}, {100, 10_000}, {200, 10_000}} {
		for _, fault := range hubFaults {
			s := hubScenario(size[0], size[1])
			s.name, s.replicas, s.failHub = s.name+"-"+fault.name, 1, fault.fail
			all = append(all, s)
		}
	}
	return all
}

// measureHubFault notes what the failure of a hub costs the leader, and how long the sites' names do not work.
func (r *run) measureHubFault(binaries process.Binaries) {
	routesOfSite := r.names * (r.groups - 1)
	var withdrawals int
	r.Run("withdrawals", func(b *testing.B) { withdrawals = countWithdrawals(b, binaries, routesOfSite) })
	f := newStandInFleet(r.B, r.limited(binaries), r.groups, r.names, withdrawals)
	r.members = f.members
	leader := f.members[0]
	resting, _ := leader.Megabytes(r)
	resetPeak(r, leader)
	defer r.profile(leader, "")()
	used, received := leader.ProcessorSeconds(r), f.received()
	ownUsed, _ := process.FamilySeconds(r)

	f.failHub(r.failHub)
	f.until("moved", 100*time.Millisecond, func() bool { return r.Failed() || f.count(workingNames) == int(f.routes) })
	if r.Failed() { // A stand-in has met a command that the model leaves out.
		r.FailNow()
	}
	f.awaitQuiet()

	outages := f.outages()
	_, peak := leader.Megabytes(r)
	ownNow, _ := process.FamilySeconds(r)
	r.note("the first name works after, s", slices.Min(outages).Seconds())
	r.note("the last name works after, s", slices.Max(outages).Seconds())
	r.note("leader's processor time, s", leader.ProcessorSeconds(r)-used)
	r.note("leader's peak memory, MB", peak)
	r.note("leader's memory before the fault, MB", resting)
	r.note("leader sends to the sites, MB", float64(f.received()-received)/1e6)
	r.note("withdrawals that a site passes for a lost link", float64(withdrawals))
	r.note("simulated fleet's processor time, s", ownNow-ownUsed)
	r.wantNone("names stopped working again", float64(int(f.routes)-len(outages)))
	r.wantNone("routes were set twice, or deleted in vain", float64(f.count(func(n *nodeModel) int { return n.mistakes })))
	r.harm = append(r.harm, f.harm()...)
}

// resetPeak has Linux take the present memory of a replica for its peak.
func resetPeak(tb testing.TB, replica *process.Replica) {
	if err := os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", replica.Pid()), []byte("5"), 0); err != nil {
		tb.Fatal(err)
	}
}

// standInFleet is a hubFleet in which stand-ins have the sites' routes.
type standInFleet struct {
	*hubFleet
	standIns []*standIn // in the order of the sites
	// hubFailed is closed at the fault.
	hubFailed chan struct{}
}

// newStandInFleet returns a fleet that has converged. The names come after the links, so that no dial has routes.
func newStandInFleet(tb testing.TB, binaries process.Binaries, sites, namesOfSite, withdrawals int) *standInFleet {
	f := &standInFleet{hubFleet: newHubFleet(tb, binaries, 1, sites, 0), hubFailed: make(chan struct{})}
	f.routes = int64(sites * namesOfSite * (sites - 1))
	var names []*dataplanepb.Name
	for _, site := range f.sites {
		for i := range namesOfSite {
			names = append(names, simulator.FleetName(site.node.Group(), i+1))
		}
	}
	catalog := newCatalog(names)
	proxy := new(meter).proxy(tb, f.members[0].Southbound, siteRoundTrip).Addr().String()
	f.hub.replica, f.spare.replica = proxy, proxy
	var running sync.WaitGroup
	tb.Cleanup(running.Wait)
	for _, site := range f.sites {
		s := &standIn{
			tb: tb, passedWithdrawals: withdrawals, requests: make(chan func(), queuedRequests),
			node: &nodeModel{simulated: site.node, catalog: catalog, tableSize: namesOfSite},
		}
		site.replica, site.intercept = proxy, s.intercept
		f.standIns = append(f.standIns, s)
		running.Go(func() { s.run(f.hubFailed) })
	}
	f.boot()
	f.awaitWhole()
	for i, name := range names {
		f.sites[i/namesOfSite].node.Announce(name)
	}
	f.until("routed", 100*time.Millisecond, func() bool { return f.count(func(n *nodeModel) int { return n.tableSize }) == sites*len(names) })
	f.awaitWhole()
	f.awaitQuiet()
	return f
}

func (f *standInFleet) failHub(fail func(*machine)) {
	linkOf := map[string]string{}
	for _, link := range f.network.Links() {
		if link.Dest == f.hub.node.ID() {
			linkOf[link.Source] = link.ID
		}
	}
	now, affected := time.Now(), 0
	for _, s := range f.standIns {
		affected += s.node.failHub(linkOf[s.node.simulated.ID()], now)
	}
	if affected != int(f.routes) {
		f.Fatalf("only %d of %d routes lead over the hub that is to fail: is the machine overloaded?", affected, f.routes)
	}
	close(f.hubFailed)
	fail(f.hub)
}

// count adds up a figure of all sites, each of which it reads under the node's lock.
func (f *standInFleet) count(of func(*nodeModel) int) (total int) {
	for _, s := range f.standIns {
		s.node.mu.Lock()
		total += of(s.node)
		s.node.mu.Unlock()
	}
	return total
}

func workingNames(n *nodeModel) int { return len(n.outages) }

// outages returns those of all names that work again, at all sites.
func (f *standInFleet) outages() (all []time.Duration) {
	for _, s := range f.standIns {
		s.node.mu.Lock()
		all = slices.AppendSeq(all, maps.Values(s.node.outages))
		s.node.mu.Unlock()
	}
	return all
}

func (f *standInFleet) received() (bytes int64) {
	for _, s := range f.standIns {
		bytes += s.received.Load()
	}
	return bytes
}
