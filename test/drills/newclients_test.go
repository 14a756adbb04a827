//go:build drills

package drills_test

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

var older = flag.String("before", "", "absolute path of a folder with an older slim-cp, which the benchmarks also measure")

const (
	// newClientsFor outlasts the 13 s in which gRPC's pings find a silent replica.
	newClientsFor = 15 * time.Second
	// neverAnswered is when crowd.py gives an order up.
	neverAnswered = 20 * time.Second
)

// BenchmarkNewClients prints how long new real clients wait for their first reply when the leader goes.
// The leader has the stream of the clients' gateway. Each version has its own sidecars.
func BenchmarkNewClients(b *testing.B) {
	prepare(b)
	versions := []process.Binaries{binaries}
	if *older != "" {
		versions = append(versions, process.Binaries(*older))
	}
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	defer table.Flush()
	fmt.Fprintln(table, "THE LEADER\tSLOWEST FIRST REPLY\tBEFORE\tRATIO")
	for _, fault := range []struct {
		name  string
		cause func(*lab, *machine)
	}{{"lives", func(*lab, *machine) {}}, {"is killed", kill}, {"loses power", cutPower}} {
		waits := make([][]time.Duration, len(versions))
		for range *runs {
			for i, version := range versions {
				b.Run(fault.name, func(b *testing.B) {
					binaries = version
					waits[i] = append(waits[i], slowestFirstReply(b, fault.cause))
					b.ReportMetric(waits[i][len(waits[i])-1].Seconds(), "slowest-s")
				})
			}
		}
		if len(waits[0]) == 0 { // The pattern of -bench has left this fault out.
			continue
		}
		middle := func(of int) time.Duration { return median(waits[of], func(d time.Duration) time.Duration { return d }) }
		if *older == "" {
			fmt.Fprintf(table, "%s\t%s\t-\t-\n", fault.name, seconds(middle(0)))
		} else {
			fmt.Fprintf(table, "%s\t%s\t%s\t%.2f\n", fault.name, seconds(middle(0)), seconds(middle(1)), float64(middle(0))/float64(middle(1)))
		}
	}
}

// slowestFirstReply starts two clients a second from a fault on. They ask an application beyond the hub.
func slowestFirstReply(b *testing.B, fault func(*lab, *machine)) time.Duration {
	b.Helper()
	l := startLab(b, variant{drill{layout: held(layout{fleet: "a1@1 b1@2 c1@3", links: "ab bc", talk: "ac", diallers: "ac"})}, mutual, standard})
	site := l.gateway("a")
	l.startCrowds(site)
	leadElsewhere(0)(l)
	l.await("the first messages", func() bool { return time.Now().After(l.ready) && l.traffic.steady(2*time.Second) })
	knock := func(number int) order {
		client := guest{site.crowd, fmt.Sprint("client", number)}
		reply := client.tell("knock", "c")
		client.tell("quit")
		return reply
	}
	must.Succeed(b, knock(0)().err)

	leader, began := l.replicas[l.replicaOf(site)], time.Now()
	fault(l, leader)
	var orders []order
	for tick := time.Tick(500 * time.Millisecond); time.Since(began) < newClientsFor; <-tick {
		orders = append(orders, knock(len(orders)+1))
	}
	var waits []time.Duration
	for _, order := range orders {
		wait := neverAnswered
		if took, err := strconv.ParseFloat(order().result, 64); err == nil {
			wait = time.Duration(took * float64(time.Second))
		}
		waits = append(waits, wait)
	}
	if lost := l.traffic.measure(began, began, time.Now().Add(-underWay)).lost; lost > 0 {
		b.Errorf("bystanders have lost %d messages", lost)
	}
	return slices.Max(waits)
}

// cutReplicaOfDialler takes the power from the replica of the dialling node, and waits for its sidecar to move.
func cutReplicaOfDialler(l *lab) {
	sidecar := l.gateway("a").sidecar
	cutPower(l, l.replicas[l.replicaOf(l.gateway("a"))])
	sidecar.WaitFor(l.t, "a move", setupTime, func(line process.Line) bool { return strings.Contains(line.Text, "is silent") })
}
