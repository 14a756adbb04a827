package note_test

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/note"
)

func TestCutTrafficKeepsTheCongestionOfBothDirections(t *testing.T) {
	const maxBytes = 100
	notTaken := &slimcppb.Flow{Congestion: slimcppb.Congestion_CONGESTION_NOT_TAKEN}
	report := &slimcppb.TrafficReport{}
	for i := range 20 {
		report.Neighbours = append(report.Neighbours, &slimcppb.NeighbourTraffic{Group: fmt.Sprint("idle-", i)})
	}
	report.Neighbours = append(report.Neighbours,
		&slimcppb.NeighbourTraffic{Group: "receiver", Sent: notTaken}, &slimcppb.NeighbourTraffic{Group: "sender", Received: notTaken},
		&slimcppb.NeighbourTraffic{Group: "loser", Sent: &slimcppb.Flow{Outbox: &slimcppb.Outbox{RecentlyDropped: 3}}})
	cut := note.BoundedTraffic(report, maxBytes)
	if proto.Size(cut) > maxBytes || note.TrafficOf(cut, "receiver") == nil || note.TrafficOf(cut, "sender") == nil {
		t.Errorf("%d bytes are left: %v", proto.Size(cut), cut)
	}
	if got := note.TrafficOf(cut, "loser").GetSent().GetOutbox().GetRecentlyDropped(); got != 3 {
		t.Errorf("%d of 3 drops are left: %v", got, cut)
	}
}
