package roster

import (
	"maps"
	"slices"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/note"
)

const (
	// maxDistinctReports is how many distinct sidecar reports a replica's page carries in full. Up to
	// the same number of further reports are sent with short placeholders for their texts. So a page
	// stays below the 1 MiB limit of a response between replicas, whatever the sidecars report.
	maxDistinctReports = 500
	shortFailure       = "a file that its log names"
	shortUnreached     = "the others"
)

// replicaPage is the data that one replica publishes to the others: its address, and its sidecars' reports.
type replicaPage struct {
	bootID, address string
	// reports and traffic are keyed by the counter that numbers a node's session at the replica.
	reports map[uint64]*slimcppb.SidecarReport
	traffic map[uint64]*slimcppb.TrafficReport
}

// toProto encodes the page. It includes each distinct report only once, since most sidecars of a fleet
// send the same report.
func (p *replicaPage) toProto() *slimcppb.RosterPage {
	type reportKey struct {
		version, writeFailure, unreachedReplicas string
		canGuard                                 bool
	}
	message := &slimcppb.RosterPage{BootId: p.bootID, SiteAddress: p.address, Traffic: trafficToProto(p.traffic)}
	groups := map[reportKey]*slimcppb.ReportedSessions{}
	for _, counter := range slices.Sorted(maps.Keys(p.reports)) {
		report := p.reports[counter]
		key := reportKey{report.GetVersion(), report.GetWriteFailure(), report.GetUnreached(), report.GetGuards()}
		if groups[key] == nil && len(groups) >= maxDistinctReports {
			key.writeFailure, key.unreachedReplicas = placeholderIfSet(key.writeFailure, shortFailure), placeholderIfSet(key.unreachedReplicas, shortUnreached)
		}
		if groups[key] == nil && len(groups) < 2*maxDistinctReports {
			report = note.BoundedReport(report)
			report.WriteFailure, report.Unreached = key.writeFailure, key.unreachedReplicas
			groups[key] = &slimcppb.ReportedSessions{Report: report}
			message.Sidecars = append(message.Sidecars, groups[key])
		}
		if group := groups[key]; group != nil {
			group.Counters = append(group.Counters, counter)
		}
	}
	return message
}

func placeholderIfSet(text, short string) string {
	if text == "" {
		return ""
	}
	return short
}

// pageFromProto decodes the page that another replica has published, and limits the size of its address
// and reports. It does not check the address's syntax; the sidecars do.
func pageFromProto(message *slimcppb.RosterPage) *replicaPage {
	p := &replicaPage{bootID: message.GetBootId(), reports: map[uint64]*slimcppb.SidecarReport{}, traffic: trafficFromProto(message.GetTraffic())}
	if address := message.GetSiteAddress(); len(address) <= note.MaxAddressBytes {
		p.address = address
	}
	groups := message.GetSidecars()
	for _, group := range groups[:min(len(groups), 2*maxDistinctReports)] {
		report := note.BoundedReport(group.GetReport())
		for _, counter := range group.GetCounters() {
			p.reports[counter] = report
		}
	}
	return p
}
