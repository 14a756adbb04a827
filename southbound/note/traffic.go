package note

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// MaxTrafficBytes bounds a traffic report. A neighbour takes about 75 bytes, so some 3,000 fit.
const MaxTrafficBytes = 224 << 10

// LongWait is how long a message must have waited in an outbox for its receiver to count as slow.
const LongWait = 8 * time.Second

// fieldOverhead is the most bytes that a protobuf tag and length add to an entry of a report.
const fieldOverhead = 3

// BoundedTraffic returns a sanitized copy of a traffic report: only known fields, valid rates, and each
// group once, sorted. If that would exceed maxBytes, the most congested neighbours are kept. The
// guard's refusals get at most half of maxBytes.
func BoundedTraffic(report *slimcppb.TrafficReport, maxBytes int) *slimcppb.TrafficReport {
	bounded := &slimcppb.TrafficReport{Refusals: boundedRefusals(report.GetRefusals(), maxBytes/2)}
	maxBytes -= proto.Size(bounded)
	var all []*slimcppb.NeighbourTraffic
	for _, n := range report.GetNeighbours() {
		all = append(all, &slimcppb.NeighbourTraffic{Group: n.GetGroup(), Received: sanitizeFlow(n.GetReceived()), Sent: sanitizeFlow(n.GetSent())})
	}
	slices.SortStableFunc(all, func(a, b *slimcppb.NeighbourTraffic) int { return cmp.Compare(congestion(b), congestion(a)) })
	all = slices.DeleteFunc(all, func(n *slimcppb.NeighbourTraffic) bool {
		maxBytes -= proto.Size(n) + fieldOverhead
		return maxBytes < 0
	})
	slices.SortStableFunc(all, func(a, b *slimcppb.NeighbourTraffic) int { return strings.Compare(a.GetGroup(), b.GetGroup()) })
	bounded.Neighbours = slices.CompactFunc(all, func(a, b *slimcppb.NeighbourTraffic) bool { return a.GetGroup() == b.GetGroup() })
	return bounded
}

// congestion ranks a neighbour. Recent drops count like a stall, since they outlast their congestion.
func congestion(n *slimcppb.NeighbourTraffic) slimcppb.Congestion {
	if n.GetSent().GetOutbox().GetRecentlyDropped() > 0 {
		return slimcppb.Congestion_CONGESTION_NOT_TAKEN
	}
	return max(n.GetReceived().GetCongestion(), n.GetSent().GetCongestion())
}

func sanitizeFlow(flow *slimcppb.Flow) *slimcppb.Flow {
	return &slimcppb.Flow{
		Messages: flow.GetMessages(), Bytes: flow.GetBytes(), Congestion: flow.GetCongestion(), Outbox: sanitizeOutbox(flow.GetOutbox()),
		MessagesPerSecond: sanitizeRate(flow.GetMessagesPerSecond()), BytesPerSecond: sanitizeRate(flow.GetBytesPerSecond()),
	}
}

func sanitizeOutbox(outbox *slimcppb.Outbox) *slimcppb.Outbox {
	if outbox == nil {
		return nil
	}
	return &slimcppb.Outbox{
		Messages: outbox.GetMessages(), Bytes: outbox.GetBytes(), WaitSeconds: outbox.GetWaitSeconds(), HoldsBack: outbox.GetHoldsBack(),
		DroppedMessages: outbox.GetDroppedMessages(), RecentlyDropped: outbox.GetRecentlyDropped(),
	}
}

// sanitizeRate returns 0 for a rate that is negative, or that JSON cannot represent (NaN or infinity).
func sanitizeRate(rate float32) float32 {
	if rate > 0 && rate <= math.MaxFloat32 {
		return rate
	}
	return 0
}

// TrafficOf returns a group's entry in a report, or nil. The report must be a result of BoundedTraffic.
func TrafficOf(report *slimcppb.TrafficReport, group string) *slimcppb.NeighbourTraffic {
	at, found := slices.BinarySearchFunc(report.GetNeighbours(), group, func(n *slimcppb.NeighbourTraffic, group string) int {
		return strings.Compare(n.GetGroup(), group)
	})
	if !found {
		return nil
	}
	return report.GetNeighbours()[at]
}
