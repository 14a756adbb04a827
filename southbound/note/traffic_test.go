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
		&slimcppb.NeighbourTraffic{Group: "receiver", Sent: notTaken}, &slimcppb.NeighbourTraffic{Group: "sender", Received: notTaken})
	cut := note.BoundedTraffic(report, maxBytes)
	if proto.Size(cut) > maxBytes || note.TrafficOf(cut, "receiver") == nil || note.TrafficOf(cut, "sender") == nil {
		t.Errorf("%d bytes are left: %v", proto.Size(cut), cut)
	}
}
