//go:build e2e

package scale_test

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/slim-cp/slim-cp/internal/simulator"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/process"
	"github.com/slim-cp/slim-cp/test/rig/scrape"
)

const (
	// All nodes come from one host, whose limit would set the pace.
	settings = "topology: {links: [{group: group-1, neighbors: ['*']}]}\nlimits: {registrations_per_second: 10000}\n"
	deadline = 10 * time.Minute
	// watched begins the names whose routes are timed.
	watched            = "watched"
	registrationsTotal = "slimcp_southbound_registrations_total"
	allocatedTotal     = "go_memstats_alloc_bytes_total"
)

type figure struct {
	what  string
	value float64
}

// run is one scenario with one set of binaries.
type run struct {
	*testing.B
	scenario
	yaml    string // in place of the settings
	members []*process.Replica
	client  slimcppb.ClusterServiceClient
	fleet   *simulator.Fleet
	routed  chan time.Time // when a node set the route of a watched name
	routes  atomic.Int64   // that nodes have set
	added   int            // names beyond those of each group

	arrivals atomic.Pointer[arrivals] // It is nil unless the routes of agents are timed.
	attempts atomic.Int64             // of the sidecars in this process
	metered  []*sidecarProcess
	sent     meter                             // by the metered sidecars
	proxies  map[*process.Replica]net.Listener // through which those connect

	emptyMemory, emptyGoroutines float64

	// earlier is the run of the binaries to compare with, and coldPeak the leader's megabytes after a cold start.
	earlier  *run
	coldPeak float64

	figures []figure
	harm    []string // that the fleet has taken
}

func (r *run) measure(b *testing.B, binaries process.Binaries) {
	if r.B = b; r.twoHubs {
		r.measureHubs(binaries)
		return
	}
	r.start(binaries)
	r.emptyMemory, r.emptyGoroutines = r.memory(), r.metric("go_goroutines")
	allocated := r.metric(allocatedTotal)
	if r.afterwards == nil {
		defer r.profileLeader()()
	}
	terms, begun := r.metric("slimcp_cluster_term"), time.Now()
	if err := cmp.Or(r.fleet.Start(), r.fleet.WaitRegistered(b.Context())); err != nil {
		b.Fatal(err)
	}
	r.note("registered after, s", time.Since(begun).Seconds())
	r.converge()
	r.note("converged after, s", time.Since(begun).Seconds())
	r.quiet()
	r.note("processor time until quiet, s", r.processorTime())
	r.note("allocated until quiet, MB", (r.metric(allocatedTotal)-allocated)/1e6)
	r.note("peak memory, MB", r.sum(func(member *process.Replica) float64 { _, peak := member.Megabytes(r); return peak }))
	r.note("log entries", r.metric("slimcp_cluster_last_index")/float64(r.replicas))
	r.noteHits("")
	r.wantNone("repeated registrations", r.metric(registrationsTotal)-float64(r.groups*r.nodes))
	r.wantNone("new terms", r.metric("slimcp_cluster_term")-terms)
	if r.afterwards != nil {
		r.afterwards(r)
	}
	for _, member := range r.members {
		r.checkLog(member)
	}
	r.wantNone("nodes gave up", float64(len(r.fleet.GaveUp())))
	r.wantNone("defects of delivery", float64(len(r.fleet.Network.Sample(simulator.OneNode, 500).Complete(simulator.Everything))))
}

// start forms the cluster, and makes the fleet.
func (r *run) start(binaries process.Binaries) {
	members, ca := make([]process.Member, r.replicas), authority.New(r)
	// Thousands of handshakes share the processors. Nodes that gave up early would repeat them.
	node := simulator.NodeOptions{DialTimeout: time.Minute}
	for i := range members {
		// With the default stabilization time: a short one makes the leader poll the members.
		members[i] = process.Member{
			Name: fmt.Sprint("cp-", i+1), Section: "insecure: true" + r.moreCluster,
			YAML: cmp.Or(r.yaml, settings) + r.moreYAML,
		}
		if r.tls {
			source := ca.Issue(r, members[i].Name)
			members[i].SouthboundTLS = fmt.Sprintf("{source: %s}", source)
			members[i].Section = fmt.Sprintf("tls: {source: %s, client_ca: {type: file, path: %q}}", source, ca.CA())
			node.TLS = ca.Trust()
		}
	}
	r.members = process.Form(r, binaries, members...)
	r.proxies = map[*process.Replica]net.Listener{}
	for _, member := range r.members {
		member.WaitStdout(r, process.StartedLine, deadline)
		r.proxies[member] = r.sent.proxy(r, member.Southbound, r.roundTrip)
	}
	survivor := r.members[r.replicas/2]
	conn, err := grpc.NewClient(survivor.Northbound, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		r.Fatal(err)
	}
	r.Cleanup(func() { _ = conn.Close() })
	r.client, r.routed = slimcppb.NewClusterServiceClient(conn), make(chan time.Time, r.groups)
	node.Servers = []simulator.Server{{r.members[r.holder].Southbound, survivor.Southbound}}
	r.fleet, err = simulator.NewFleet(simulator.FleetOptions{
		Groups: r.groups, NodesPerGroup: r.nodes, Names: r.names, Node: node,
		Network: simulator.NewNetwork(simulator.NetworkOptions{OnRoute: r.onRoute, FullSettings: r.realistic}),
		Adjust:  func(node *simulator.NodeOptions) { r.adjust(binaries, node) },
	})
	if err != nil {
		r.Fatal(err)
	}
	for range r.hubNames {
		r.added++
		r.fleet.Nodes()[0].Announce(simulator.FleetName(hubGroup, r.names+r.added))
	}
	r.Cleanup(func() {
		r.fleet.Close()
		r.fleet = nil // the next run needs the memory
	})
}

func (r *run) onRoute(node string, name *dataplanepb.Name) {
	r.routes.Add(1)
	if timed := r.arrivals.Load(); timed != nil && name.GetStrName().GetStrComponent_0() == agents {
		timed.add(node, name)
	}
	if name.GetStrName().GetStrComponent_0() == watched {
		select {
		case r.routed <- time.Now():
		default:
		}
	}
}

// kill kills a replica, and returns the processor time of the others.
func (r *run) kill(i int) float64 {
	r.checkLog(r.members[i])
	r.members[i].Kill(r)
	r.members = slices.Delete(r.members, i, i+1)
	return r.processorTime()
}

func (r *run) checkLog(member *process.Replica) {
	for _, line := range []string{"node does not answer", "node departs", "link removed", "replacing a link"} {
		r.wantNone(fmt.Sprintf("lines %q of %s", line, member.Member.Name), float64(strings.Count(member.Text(process.Stderr), line)))
	}
}

func (r *run) wantNone(what string, count float64) {
	if count != 0 {
		r.harm = append(r.harm, fmt.Sprint(count, " ", what))
	}
}

func (r *run) note(what string, value float64) { r.figures = append(r.figures, figure{what, value}) }

// noteHits notes how often the short ways were taken, by the replicas that run.
func (r *run) noteHits(prefix string) {
	for _, counter := range [][2]string{{"acks", "matched"}, {"acks", "decoded"}, {"lists", "matched"}, {"lists", "differed"}, {"lists", "decoded"}} {
		r.note(prefix+counter[0]+" "+counter[1], r.metric(fmt.Sprintf("slimcp_reconciler_route_%s_total{result=%q}", counter[0], counter[1])))
	}
}

func (r *run) until(what string, interval time.Duration, holds func() bool) {
	for begun := time.Now(); !holds(); <-time.After(interval) {
		if time.Since(begun) > deadline {
			r.Fatalf("not %s after %v", what, deadline)
		}
	}
}

// converge waits until all routes are confirmed. It asks the replicas only when the nodes have
// set as many, since their answer has a cost too.
func (r *run) converge() {
	routes := int64((r.groups*r.names + r.added) * (r.groups - 1))
	r.until("routed", 50*time.Millisecond, func() bool { return r.routes.Load() >= routes })
	r.until("converged", 500*time.Millisecond, func() bool {
		status, _ := r.client.Convergence(r.Context(), &slimcppb.ConvergenceRequest{}) // there may be no leader
		return status.GetConverged() && status.GetAppliedRoutes() == uint64(routes)
	})
}

// quiet waits until each replica uses less than a tenth of a processor, or that much for each
// 2,500 nodes: lists are still read after the last route is confirmed, some of them 5 s after a
// registration. After a minute it notes harm and returns: an older build may never get there.
func (r *run) quiet() { r.quietFor(5 * time.Second) }

func (r *run) quietFor(interval time.Duration) {
	const timeout = time.Minute
	last, begun := -deadline.Seconds(), time.Now()
	r.until("quiet", interval, func() bool {
		if time.Since(begun) > timeout {
			r.harm = append(r.harm, fmt.Sprint("not quiet after ", timeout))
			return true
		}
		used := r.processorTime() - last
		last += used
		return used < interval.Seconds()*float64(len(r.members))*max(1, float64(r.groups*r.nodes)/2500)/10
	})
}

func (r *run) processorTime() float64 {
	return r.sum(func(member *process.Replica) float64 { return member.ProcessorSeconds(r) })
}

func (r *run) memory() float64 {
	return r.sum(func(member *process.Replica) float64 { now, _ := member.Megabytes(r); return now })
}

func (r *run) metric(series string) float64 {
	return r.sum(func(member *process.Replica) float64 { return r.metricOf(member, series) })
}

// metricOf adds up all series of a metric that is named without labels.
func (r *run) metricOf(member *process.Replica, series string) (total float64) {
	var metrics scrape.Scrape
	r.until("scraped", 100*time.Millisecond, func() (ok bool) {
		metrics, ok = scrape.Get(r, member.Admin)
		return ok
	})
	for name, value := range metrics.Series {
		if name == series || strings.HasPrefix(name, series+"{") {
			total += value
		}
	}
	return total
}

func (r *run) sum(of func(*process.Replica) float64) (total float64) {
	for _, member := range r.members {
		total += of(member)
	}
	return total
}
