package console

import (
	"strconv"

	"github.com/slim-cp/slim-cp/northbound/diagnose"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Labels for congestion. A group is "stalled" if it does not read its messages, and "waits" if its
// messages are queued behind such a group. It has "drops" for a while after it has lost some. One
// direction of a link is "stalled" if it is part of a stall, and "saturated" if it carries as much as it can.
const (
	stalled   = "stalled"
	waits     = "waits"
	drops     = "drops"
	saturated = "saturated"
)

// flow is the traffic per second in one direction of a link.
type flow struct {
	Messages   float32 `json:"messages"`
	Bytes      float32 `json:"bytes"`
	Congestion string  `json:"congestion,omitempty"`
	// Waiting is the size of the outbox in bytes, and Wait its longest wait in seconds. Both are left out
	// for a wait below a second. Dropped counts the recent drops.
	Waiting uint64 `json:"waiting,omitempty"`
	Wait    uint32 `json:"wait,omitempty"`
	Dropped uint64 `json:"dropped,omitempty"`
}

// linkTraffic is the flow from the first of two groups to the second, and the flow back. Nil means unknown.
type linkTraffic *[2]flow

// stallLabelsByGroup maps each group that is involved in a stall to its label.
func stallLabelsByGroup(report *diagnose.Report) map[string]string {
	words := map[string]string{}
	for _, f := range report.Findings {
		if f.Reason != slimcppb.Reason_REASON_MESSAGES_STALLED {
			continue
		}
		for _, group := range f.Groups {
			if words[group] == "" {
				words[group] = waits
			}
		}
		if words[f.Subject.Name] = stalled; f.IsOver {
			words[f.Subject.Name] = drops
		}
	}
	return words
}

func (d *diagnosedView) trafficBetween(a, b string) linkTraffic {
	link, ok := d.LinkBetween(a, b)
	if !ok {
		return nil
	}
	counted := d.input.TrafficOf(link)
	if counted == nil {
		return nil
	}
	there, back := d.flowTo(link.DestGroup, counted.GetReceived()), d.flowTo(link.SourceGroup, counted.GetSent())
	if link.SourceGroup != a {
		there, back = back, there
	}
	return &[2]flow{there, back}
}

func (d *diagnosedView) flowTo(receiver string, counted *slimcppb.Flow) flow {
	outbox := counted.GetOutbox()
	f := flow{Messages: counted.GetMessagesPerSecond(), Bytes: counted.GetBytesPerSecond(), Dropped: outbox.GetRecentlyDropped()}
	if outbox.GetWaitSeconds() > 0 {
		f.Waiting, f.Wait = outbox.GetBytes(), outbox.GetWaitSeconds()
	}
	switch congestion := counted.GetCongestion(); {
	case congestion == slimcppb.Congestion_CONGESTION_NONE:
	case congestion == slimcppb.Congestion_CONGESTION_SATURATED && d.stallLabelByGroup()[receiver] != stalled:
		f.Congestion = saturated
	default:
		f.Congestion = stalled
	}
	return f
}

// trafficSortKey returns the cell by which a table sorts links by traffic. Unknown traffic sorts before
// zero traffic.
func trafficSortKey(t linkTraffic) string {
	if t == nil {
		return ""
	}
	return strconv.FormatFloat(float64(t[0].Bytes)+float64(t[1].Bytes), 'f', 0, 64)
}
