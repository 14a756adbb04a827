package roster_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/note"
	"github.com/slim-cp/slim-cp/southbound/roster"
)

// trafficOf has so many sites, of which the last does not take its messages.
func trafficOf(sites int) *slimcppb.TrafficReport {
	report := &slimcppb.TrafficReport{}
	for i := range sites {
		flow := func() *slimcppb.Flow {
			return &slimcppb.Flow{Messages: 1 << 30, Bytes: 1 << 40, MessagesPerSecond: 1, BytesPerSecond: 1}
		}
		report.Neighbours = append(report.Neighbours, &slimcppb.NeighbourTraffic{Group: fmt.Sprintf("site-%05d", i), Received: flow(), Sent: flow()})
	}
	report.Neighbours[sites-1].Sent.Congestion = slimcppb.Congestion_CONGESTION_NOT_TAKEN
	return note.BoundedTraffic(report, note.MaxTrafficBytes)
}

func TestTrafficReachesOtherReplicasAndEndsWithItsSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, b := newPair(t), roster.New(roster.Options{ReplicaID: "b", BootID: "first"})
		stop := p.startB(b)
		expect := func(when string, sites int) {
			t.Helper()
			<-time.After(2 * time.Second)
			if got := p.Traffic(atB(1)); len(got.GetNeighbours()) != sites {
				t.Errorf("%s: %v", when, got)
			}
		}
		expect("at first", 0)
		b.SetTraffic(1, trafficOf(2))
		expect("after a report", 2)
		otherBoot := atB(1)
		if otherBoot.BootID = "second"; p.Traffic(otherBoot) != nil {
			t.Error("the session of another boot has the traffic")
		}
		b.SetReport(1, nil)
		expect("after the session", 0)
		b.SetTraffic(1, trafficOf(3))
		expect("after another report", 3)
		stop()
		expect("after the replica's end", 0)
	})
}

func TestSteadyTrafficCostsAboutAPageASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, b := newPair(t), roster.New(roster.Options{ReplicaID: "b", BootID: "first"})
		p.startB(b)
		settle()
		seen := map[int]bool{}
		for i := range 100 {
			b.SetTraffic(1, trafficOf(i+1))
			<-time.After(100 * time.Millisecond)
			seen[len(p.Traffic(atB(1)).GetNeighbours())] = true
		}
		if len(seen) < 5 || len(seen) > 11 {
			t.Errorf("%d different reports have arrived in 10 s", len(seen))
		}
	})
}

func TestTrafficOfManyLargeHubsFitsIntoAPageAndKeepsItsStalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const largeHubs, sites = 10, 5000
		p, b := newPair(t), roster.New(roster.Options{ReplicaID: "b", BootID: "first"})
		for counter := range uint64(10_000) {
			b.SetReport(counter, &slimcppb.SidecarReport{Version: "1", WriteFailure: fmt.Sprintf("%0500d", counter)})
		}
		for counter := range uint64(largeHubs) {
			b.SetTraffic(counter, trafficOf(sites))
		}
		b.SetTraffic(largeHubs, trafficOf(100))
		p.startB(b)
		settle()
		for counter := range uint64(largeHubs) {
			if note.TrafficOf(p.Traffic(atB(counter)), fmt.Sprintf("site-%05d", sites-1)) == nil {
				t.Errorf("session %d has lost its stall", counter)
			}
		}
		if got := len(p.Traffic(atB(largeHubs)).GetNeighbours()); got != 100 {
			t.Errorf("the small hub has %d neighbours", got)
		}
	})
}
