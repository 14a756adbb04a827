//go:build drills

package drills_test

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/observer"
)

var endedCount = flag.Int("traffic.ended", 1000, "channels that end in the benchmark")

// BenchmarkEndedChannels prints what ended channels, and any routes that they leave behind, cost a gateway and
// the leader. Each channel has members on the accepting gateway, on a sibling and beyond the link.
// They end in that order, so the gateway can delete only pinned routes.
func BenchmarkEndedChannels(b *testing.B) {
	const stages = 5
	prepare(b)
	l := startBusyLab(b, layout{fleet: "a1@2 b1@2 b2@3 b3@3", links: "ab", diallers: "a", profiled: true})
	leader, gateway, far := l.replicas[0], l.gateway("b"), l.gateway("a")
	sibling := where(l.group("b"), func(n *machine) bool { return n != gateway })[0]
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	defer table.Flush()
	fmt.Fprintln(table, "ENDED\tREPLACED\tNODE MB\tENTRIES\tOVER THE LINK\tLIST\tROUND TRIP\tLEADER HEAP MB\tNODE ms/CHANNEL\tLEADER ms/CHANNEL")
	row := func(ended int, processorTimes string) {
		l.awaitFleet()
		roundTrip := l.roundTrip()
		resident, _ := gateway.Megabytes(b)
		entries, overLink, took := l.timeRouteList(leader, gateway)
		fmt.Fprintf(table, "%d\t%d\t%.1f\t%d\t%d\t%v\t%v\t%.1f\t%s\n", ended, len(l.replacements()), resident, entries, overLink,
			took.Round(time.Millisecond), roundTrip.Round(100*time.Microsecond), l.heapMegabytes(leader), processorTimes)
	}
	row(0, "-\t-")
	count := max(*endedCount/stages, 1)
	for stage := range stages {
		ofNode, ofLeader := gateway.ProcessorSeconds(b), leader.ProcessorSeconds(b)
		must.Succeed(b, l.repeat(count, 2*atOnce, func(number int) error {
			return withChannel(fmt.Sprint("room", stage*count+number), gateway, func(c *channel) error { return c.gather(sibling, far) })
		}))
		each := 1000 / float64(count)
		row((stage+1)*count, fmt.Sprintf("%.1f\t%.1f", (gateway.ProcessorSeconds(b)-ofNode)*each, (leader.ProcessorSeconds(b)-ofLeader)*each))
	}
}

// roundTrip adds the median times of the two flows, over the next seconds.
func (l *lab) roundTrip() (sum time.Duration) {
	l.await("messages", func() bool { return l.traffic.steady(time.Second) })
	from := time.Now()
	to := from.Add(recovered)
	l.await("messages to time", func() bool { return time.Since(to) > underWay && l.traffic.flowing(from, to) })
	for _, f := range l.traffic.flows {
		sum += median(f.between(from, to), func(m message) time.Duration { return m.arrived.Sub(m.sent) })
	}
	return sum
}

// timeRouteList returns the size of a node's route list, and the best of five times to read it.
func (l *lab) timeRouteList(r, n *machine) (entries, overLink int, took time.Duration) {
	connection, err := grpc.NewClient(l.socket(r), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(64<<20)))
	must.Succeed(l.t, err)
	defer connection.Close()
	ctx, cancel := context.WithTimeout(l.t.Context(), setupTime)
	defer cancel()
	var list []*controllerpb.RouteEntry
	took = setupTime
	for range 5 {
		began := time.Now()
		list, err = observer.New(connection).NodeRoutes(ctx, n.id())
		must.Succeed(l.t, err)
		took = min(took, time.Since(began))
	}
	remote := where(list, func(entry *controllerpb.RouteEntry) bool {
		return slices.ContainsFunc(entry.GetConnections(), func(over *controllerpb.ConnectionEntry) bool {
			return over.GetConnectionType() == controllerpb.ConnectionType_CONNECTION_TYPE_REMOTE
		})
	})
	return len(list), len(remote), took
}

// heapMegabytes returns a replica's heap after a collection.
func (l *lab) heapMegabytes(r *machine) float64 {
	profile := l.adminPage(r, "/debug/pprof/heap?gc=1&debug=1")
	_, rest, _ := strings.Cut(profile, "# HeapAlloc = ")
	var size float64
	if _, err := fmt.Sscan(rest, &size); err != nil {
		l.t.Fatalf("the heap of %s: %.200s", r.name, profile)
	}
	return size / 1e6
}

// adminPage returns what a replica's admin listener serves at a path. The layout must be profiled.
func (l *lab) adminPage(r *machine, path string) string {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", l.adminSocket(r))
	}
	client := http.Client{Timeout: setupTime, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	response, err := client.Get("http://localhost" + path)
	must.Succeed(l.t, err)
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	must.Succeed(l.t, err)
	if response.StatusCode != http.StatusOK {
		l.t.Fatalf("%s of %s: %s: %.200s", path, r.name, response.Status, page)
	}
	return string(page)
}
