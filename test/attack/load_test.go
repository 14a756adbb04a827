//go:build e2e

package attack_test

import (
	"context"
	"crypto/tls"
	"flag"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding/gzip"

	"github.com/slim-cp/slim-cp/internal/simulator"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/observer"
	"github.com/slim-cp/slim-cp/test/rig/process"
	"github.com/slim-cp/slim-cp/test/rig/scrape"
)

var attackTime = flag.Duration("attack.time", time.Second, "how long each attack lasts at least")

const (
	attackMemory = 300 // MiB more than an idle replica has
	serveLimit   = 5 * time.Second
	mesh         = `topology: {links: [{group: "*", neighbors: ["*"]}]}`
)

// Whatever strangers do to one replica's port, nodes on it and on others are served,
// operators are answered, and its memory stays bounded, even with few descriptors.
func TestAttacksDisturbNobody(t *testing.T) {
	v := newVictim(t, plainCluster(t, 256), nil)
	v.pauses = true
	v.attack(t, "compressed entries", v.south, 2, sends(entries(30_000_000), 0, grpc.UseCompressor(gzip.Name)))
	v.attack(t, "empty entries", v.south, 8, sends(entries(1_500_000), 0))
	v.attack(t, "unfinished messages", v.south, 20, sends(entries(30_000_000), 60_000_000))
	v.attack(t, "headers", v.south, 4, holds(500, 60<<10, nothing))
	// To its end: a connection that finds the backlog full is tried again only after a second.
	v.attackOnce(t, "idle connections", v.south, 4, idles(100))
	v.WaitLog(t, "paused", "connections")
	if table := v.MustOperate(t, "cluster", "status"); !strings.Contains(table, "REFUSED") || !strings.Contains(table, "nodes: ") {
		t.Errorf("the status does not show what was refused:\n%s", table)
	}
}

func TestAttacksOnEveryPort(t *testing.T) {
	v := newVictim(t, plainCluster(t, 0), nil)
	for _, to := range []port{v.north, v.south, v.cluster} {
		v.attack(t, "oversize messages", to, 4, sends(entries(40_000_000), 0))
		v.attack(t, "compressed messages", to, 2, sends(entries(5_000_000), 0, grpc.UseCompressor(gzip.Name)))
		v.attack(t, "malformed messages", to, 4, sends([]byte("\xff\xff\xff"), 0))
		v.attack(t, "silent calls", to, 8, holds(250, 0, nothing))
	}
	v.attack(t, "unfinished requests", v.north, 400, sends(entries(500_000), 990_000))
	for _, to := range []port{v.north, v.south, v.cluster, v.admin} {
		v.attack(t, "malformed frames", to, 4, again(babbles))
		v.attack(t, "slow handshakes", to, 1000, drips)
	}
	if list := v.MustOperate(t, "audit", "list", "-o", "wide"); strings.Contains(list, "127.0.0.66") {
		t.Errorf("an attacker has changed something:\n%s", list)
	}
}

func TestAttacksWithHalfOpenConnections(t *testing.T) {
	for i := range 4 { // each on a new cluster: a process gives memory back slowly
		t.Run(strconv.Itoa(i), func(t *testing.T) {
			v := newVictim(t, plainCluster(t, 0), nil)
			v.attackOnce(t, "ten thousand", []port{v.north, v.south, v.cluster, v.admin}[i], 20, idles(500))
		})
	}
}

func TestAttacksWithNewIDs(t *testing.T) {
	v := newVictim(t, plainCluster(t, 0), nil)
	v.attack(t, "new ids", v.south, 64, registers)
}

func TestAttacksOfNodes(t *testing.T) {
	v := newVictim(t, plainCluster(t, 0), nil)
	v.attack(t, "slow readers", v.south, 4, holds(100, 0, newNode))
	v.attackOnce(t, "a million names", v.south, 1, announces)
	observer.Eventually(t, "a count of the names that were kept out", func(context.Context) error {
		metrics, _ := scrape.Get(t, v.Admin)
		if keptOut := metrics.Series[`slimcp_southbound_limited_total{limit="names_per_node"}`]; keptOut < 500_000 {
			return fmt.Errorf("it is %v", keptOut)
		}
		return nil
	})
	v.attack(t, "slow readers", v.north, 4, func(ctx context.Context, to port) error {
		api := controlplanepb.NewControlPlaneServiceClient(to.dial(ctx, 0))
		for range 250 {
			if _, err := api.ListRoutes(ctx, &controlplanepb.RouteListRequest{}); err != nil {
				return err
			}
		}
		return nil
	})
}

// plainCluster forms three replicas, each with so many descriptors; 0: as many as the test.
func plainCluster(t *testing.T, files int) []*process.Replica {
	t.Helper()
	members := make([]process.Member, 3)
	for i := range members {
		members[i] = process.Member{Name: fmt.Sprintf("cp-%d", i+1), Files: files, YAML: mesh}
	}
	return process.Form(t, binaries, members...)
}

// victim is the second of three replicas. Each has an honest node.
type victim struct {
	*process.Replica
	north, south, cluster, admin port
	// pauses: it may run out of descriptors, and new nodes go elsewhere then.
	pauses bool
	// reader is for the metrics; nil: they need no certificate.
	reader *tls.Config

	network *simulator.Network
	tls     *tls.Config
	nodes   []*simulator.Node
	counter uint64
	usual   time.Duration // of an announcement
	idle    int           // MiB
}

func newVictim(t *testing.T, replicas []*process.Replica, client *tls.Config) *victim {
	t.Helper()
	r := replicas[1]
	v := &victim{
		Replica: r, network: simulator.NewNetwork(simulator.NetworkOptions{}), tls: client,
		north:   port{"northbound", r.Northbound, controlplanepb.ControlPlaneService_AddSegment_FullMethodName, preface},
		south:   port{"southbound", r.Southbound, controllerpb.ControllerService_OpenControlChannel_FullMethodName, preface},
		cluster: port{"cluster", r.Cluster, slimcppb.ReplicaService_Join_FullMethodName, "scp1\x00\x00\x3f\xff"},
		admin:   port{"admin", r.Admin, "", "GET /metrics HTTP/1.1\r\nHost: 127.0.0.1\r\n"},
	}
	for i, r := range replicas {
		v.nodes = append(v.nodes, v.startNode(t, fmt.Sprintf("g-%d", i), r))
	}
	v.announce(t, 0, 1) // the links are made
	v.announce(t, 0, 2)
	var usual []time.Duration
	for range 5 {
		usual = append(usual, v.announce(t, 1, 2))
	}
	v.usual, v.idle = percentile(usual, 50), residentMiB(t, r)
	return v
}

func (v *victim) startNode(t *testing.T, group string, on *process.Replica) *simulator.Node {
	t.Helper()
	v.counter++
	id := fmt.Sprint("node-", v.counter)
	node, err := v.network.NewNode(simulator.NodeOptions{
		ID: id, Group: group, Endpoint: id + ".internal:46357", ExternalEndpoint: id + ".example:46357",
		Servers: []simulator.Server{{on.Southbound}}, TLS: v.tls,
	})
	if err == nil {
		t.Cleanup(node.Kill)
		err = node.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	observer.Eventually(t, "the registration of "+id, node.WaitRegistered)
	return node
}

// announce returns how long a new name of one node takes to reach another.
func (v *victim) announce(t *testing.T, from, to int) time.Duration {
	t.Helper()
	v.counter++
	began := time.Now()
	v.nodes[from].Announce(simulator.NewName("org", "ns", "honest", 1, v.counter))
	for !slices.ContainsFunc(v.nodes[to].Table(), func(entry simulator.TableEntry) bool {
		id := entry.Name.GetName().GetNameId()
		return id.GetId_0() == 1 && id.GetId_1() == v.counter
	}) {
		if <-time.After(2 * time.Millisecond); time.Since(began) > 6*serveLimit {
			t.Fatalf("a name of %s does not reach %s", v.nodes[from].ID(), v.nodes[to].ID())
		}
	}
	return time.Since(began)
}

// attack runs clients for the time of an attack.
func (v *victim) attack(t *testing.T, name string, to port, clients int, each client) {
	t.Helper()
	v.run(t, name, to, clients, each, false)
}

// attackOnce also waits until the clients have done all that they set out to do.
func (v *victim) attackOnce(t *testing.T, name string, to port, clients int, each client) {
	t.Helper()
	v.run(t, name, to, clients, each, true)
}

func (v *victim) run(t *testing.T, name string, to port, clients int, each client, finish bool) {
	t.Run(to.name+"/"+name, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), *attackTime+time.Minute)
		var running sync.WaitGroup
		var finished atomic.Int64
		defer running.Wait()
		defer cancel()
		for range clients {
			running.Go(func() { _ = each(ctx, to); finished.Add(1) })
		}
		var here, elsewhere, calls []time.Duration
		timed := func(call func()) { began := time.Now(); call(); calls = append(calls, time.Since(began)) }
		most := 0
		for began, last := time.Now(), false; !last; {
			last = time.Since(began) > *attackTime && (!finish || finished.Load() == int64(clients))
			here, elsewhere = append(here, v.announce(t, 1, 2), v.announce(t, 0, 1)), append(elsewhere, v.announce(t, 2, 0))
			timed(func() { v.MustOperate(t, "cluster", "status") })
			most = max(most, residentMiB(t, v.Replica))
		}
		if !v.pauses {
			timed(func() { v.startNode(t, "", v.Replica) })
		}
		timed(func() {
			http.DefaultClient.CloseIdleConnections()
			_, ok := scrape.Get(t, v.Admin)
			if v.reader != nil {
				_, ok = scrape.GetTLS(t, v.Admin, v.reader)
			}
			if !ok {
				t.Error("the admin listener does not answer")
			}
		})
		t.Logf("p99 of announcements: %s on this replica, %s on others; memory: idle + %d MiB", v.ratio(here), v.ratio(elsewhere), most-v.idle)
		if slowest := slices.Max(slices.Concat(here, elsewhere, calls)); slowest > serveLimit || most > v.idle+attackMemory || ctx.Err() != nil {
			t.Errorf("a client waited %s, memory grew from %d to %d MiB; attack cut short: %v", slowest, v.idle, most, ctx.Err() != nil)
		}
		for _, node := range v.nodes {
			if node.GaveUp() != nil {
				t.Errorf("%s gave up: %v", node.ID(), node.GaveUp())
			}
		}
	})
}

func (v *victim) ratio(times []time.Duration) string {
	p99 := percentile(times, 99)
	return fmt.Sprintf("%v (%.1f times the usual)", p99.Round(time.Millisecond), float64(p99)/float64(v.usual))
}

func percentile(times []time.Duration, percent int) time.Duration {
	return slices.Sorted(slices.Values(times))[len(times)*percent/100]
}

// residentMiB returns the memory of a replica.
func residentMiB(t *testing.T, r *process.Replica) int {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", r.Pid()))
	if err != nil {
		t.Fatal(err)
	}
	_, after, _ := strings.Cut(string(status), "VmRSS:")
	kib, err := strconv.Atoi(strings.Fields(after)[0])
	if err != nil {
		t.Fatal(err)
	}
	return kib >> 10
}
