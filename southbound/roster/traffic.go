package roster

import (
	"cmp"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/note"
)

const (
	// maxPageTrafficBytes is the part of a page's 1 MiB that is available for traffic reports. The rest
	// is for the sidecars' status reports.
	maxPageTrafficBytes = 512 << 10
	// sessionOverhead bounds the bytes that encoding adds to each session's traffic report in a replica's page.
	sessionOverhead = 20
)

// SetTraffic stores the sidecar's traffic report for one of this replica's sessions. The caller must
// have limited its size with note.BoundedTraffic. To delete it, call SetReport with nil.
func (r *Roster) SetTraffic(counter uint64, report *slimcppb.TrafficReport) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pages[r.options.ReplicaID].traffic[counter] = report
	close(r.trafficChanged)
	r.trafficChanged = make(chan struct{})
}

// Traffic returns the sidecar's traffic report for a session at any replica, or nil if there is none.
// The caller must not change it.
func (r *Roster) Traffic(session fsm.SessionName) *slimcppb.TrafficReport {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p := r.pages[session.ReplicaID]; p != nil && p.bootID == session.BootID {
		return p.traffic[session.Counter]
	}
	return nil
}

// trafficToProto encodes the traffic reports, and divides maxPageTrafficBytes among them. Small reports
// come first, so that large reports get the bytes that are left over.
func trafficToProto(reports map[uint64]*slimcppb.TrafficReport) (all []*slimcppb.SessionTraffic) {
	counters := slices.SortedFunc(maps.Keys(reports), func(a, b uint64) int {
		return cmp.Or(cmp.Compare(len(reports[a].GetNeighbours()), len(reports[b].GetNeighbours())), cmp.Compare(a, b))
	})
	remaining := maxPageTrafficBytes
	for i, counter := range counters {
		report, share := reports[counter], remaining/(len(counters)-i)-sessionOverhead
		if proto.Size(report) > share {
			report = note.BoundedTraffic(report, share)
		}
		if proto.Size(report) > 0 {
			all = append(all, &slimcppb.SessionTraffic{Counter: counter, Report: report})
			remaining -= proto.Size(report) + sessionOverhead
		}
	}
	return all
}

func trafficFromProto(sessions []*slimcppb.SessionTraffic) map[uint64]*slimcppb.TrafficReport {
	reports := map[uint64]*slimcppb.TrafficReport{}
	for _, session := range sessions {
		reports[session.GetCounter()] = note.BoundedTraffic(session.GetReport(), note.MaxTrafficBytes)
	}
	return reports
}
