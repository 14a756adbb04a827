package sidecar_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/note"
)

func TestTrafficIsReportedWhenItChangesToAReplicaThatTakesIt(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		node, _ := r.connect(&controllerpb.RegisterNodeRequest{DomainName: new("hub")})
		replica, _ := r.accept()
		attach(replica, node)
		count := func(messages uint64) {
			r.traffic.Store(&slimcppb.TrafficReport{Neighbours: []*slimcppb.NeighbourTraffic{{Group: "a", Sent: &slimcppb.Flow{Messages: messages}}}})
		}
		expect := func(when string, want ...uint64) {
			t.Helper()
			var got []uint64
			for synctest.Sleep(7 * time.Second); len(replica.received) > 0; {
				if report := note.OfSidecarAck(replica.next().GetAck()).GetTraffic(); report != nil {
					got = append(got, note.TrafficOf(report, "a").GetSent().GetMessages())
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s the reports have %v, want %v", when, got, want)
			}
		}
		count(1)
		expect("before the terms allow them")
		replica.send(note.NewAckMessage(&slimcppb.SidecarNote{Terms: &slimcppb.HoldTerms{TakesTraffic: true}}))
		expect("at first", 1)
		expect("while nothing changes")
		for range 11 { // The replica must not seem silent.
			replica.send(note.NewAckMessage(&slimcppb.SidecarNote{}))
			synctest.Sleep(5 * time.Second)
		}
		expect("after a minute", 1)
		count(2)
		expect("after a change", 2)
		r.traffic.Store(nil)
		expect("after the neighbour has gone", 0)
	})
}
