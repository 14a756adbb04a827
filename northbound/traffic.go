package northbound

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/telemetry/metrics"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/note"
)

// ListTraffic streams the traffic of each link, as far as it is known (protocol H12).
func (s *Service) ListTraffic(_ *slimcppb.ListTrafficRequest, stream grpc.ServerStreamingServer[slimcppb.LinkTraffic]) error {
	view, err := s.viewForCall(stream.Context())
	if err != nil {
		return err
	}
	for link, traffic := range s.diagnosisInput(view).LinksWithTraffic() {
		if err := stream.Send(trafficEntry(link, traffic.GetReceived(), traffic.GetSent())); err != nil {
			return err
		}
	}
	return nil
}

func trafficEntry(link *fsm.Link, toDest, toSource *slimcppb.Flow) *slimcppb.LinkTraffic {
	return &slimcppb.LinkTraffic{LinkId: link.ID, SourceNodeId: link.SourceNode, DestNodeId: link.DestNode, ToDest: toDest, ToSource: toSource}
}

// trafficOf returns the traffic report of a connected node's sidecar, or nil if this replica has none.
func (s *Service) trafficOf(node *fsm.Node) *slimcppb.TrafficReport {
	if session, connected := node.CommandSession(); connected && s.trafficReportOf != nil {
		return s.trafficReportOf(session.Name)
	}
	return nil
}

// trafficCollector exports the sidecars' current counters at each scrape. A link whose traffic is
// unknown has no series.
type trafficCollector struct {
	service                   *Service
	messages, bytes, refusals *prometheus.Desc
	waiting, wait, dropped    *prometheus.Desc
}

func (s *Service) trafficCollector() prometheus.Collector {
	describe := func(name, what string) *prometheus.Desc {
		help := what + " from one group to the next, as the sidecar of node_id has counted them."
		return prometheus.NewDesc(prometheus.BuildFQName(metrics.Namespace, "link", name), help, []string{"node_id", "from", "to"}, nil)
	}
	refusals := prometheus.NewDesc(prometheus.BuildFQName(metrics.Namespace, "guard", "refusals_total"),
		"What the sidecar of node_id has refused a tenant, or would have in the mode report.", []string{"node_id", "tenant", "reason", "mode"}, nil)
	return trafficCollector{
		service: s, refusals: refusals,
		messages: describe("messages_total", "Messages"), bytes: describe("bytes_total", "Bytes of messages"),
		waiting: describe("outbox_bytes", "Bytes of the waiting messages"),
		wait:    describe("outbox_wait_seconds", "The longest wait among the waiting messages"),
		dropped: describe("dropped_messages_total", "Dropped messages"),
	}
}

// Describe implements prometheus.Collector.
func (c trafficCollector) Describe(ch chan<- *prometheus.Desc) {
	ch <- c.messages
	ch <- c.bytes
	ch <- c.refusals
	ch <- c.waiting
	ch <- c.wait
	ch <- c.dropped
}

// Collect implements prometheus.Collector.
func (c trafficCollector) Collect(ch chan<- prometheus.Metric) {
	show := func(flow *slimcppb.Flow, labels ...string) {
		ch <- prometheus.MustNewConstMetric(c.messages, prometheus.CounterValue, float64(flow.GetMessages()), labels...)
		ch <- prometheus.MustNewConstMetric(c.bytes, prometheus.CounterValue, float64(flow.GetBytes()), labels...)
		if outbox := flow.GetOutbox(); outbox != nil {
			ch <- prometheus.MustNewConstMetric(c.waiting, prometheus.GaugeValue, float64(outbox.GetBytes()), labels...)
			ch <- prometheus.MustNewConstMetric(c.wait, prometheus.GaugeValue, float64(outbox.GetWaitSeconds()), labels...)
			ch <- prometheus.MustNewConstMetric(c.dropped, prometheus.CounterValue, float64(outbox.GetDroppedMessages()), labels...)
		}
	}
	in := c.service.diagnosisInput(c.service.reader.View())
	for node, r := range in.GuardRefusals() {
		reason := strings.ToLower(strings.TrimPrefix(r.GetReason().String(), "GUARD_REASON_"))
		ch <- prometheus.MustNewConstMetric(c.refusals, prometheus.CounterValue, float64(r.GetCount()), node.ID, r.GetTenant(), reason, note.GuardModeOf(r))
	}
	for link, traffic := range in.LinksWithTraffic() {
		show(traffic.GetReceived(), link.DestNode, link.SourceGroup, link.DestGroup)
		show(traffic.GetSent(), link.DestNode, link.DestGroup, link.SourceGroup)
	}
}
