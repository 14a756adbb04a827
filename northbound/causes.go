package northbound

import (
	"cmp"
	"slices"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// maxExamples is how many messages a cause has in any answer.
	maxExamples = 10
	// maxVerboseBytes bounds the further messages of a verbose answer, so that it fits
	// into the 4 MiB that gRPC clients accept by default.
	maxVerboseBytes = 2 << 20
)

// finding is one thing that is wrong with the fleet.
type finding struct {
	reason  slimcppb.Reason
	warning bool
	text    string
	groups  []string // whom it concerns; none: everybody
	// consequence says that it follows from another group's being down.
	consequence bool
}

// problem says what keeps the fleet from converging.
func (e *explainer) problem(reason slimcppb.Reason, text string, groups ...string) {
	e.lines = append(e.lines, text)
	e.findings = append(e.findings, finding{reason: reason, text: text, groups: groups})
}

// warning records what looks wrong and keeps nothing from converging. It returns the text.
func (e *explainer) warning(reason slimcppb.Reason, text string, groups ...string) string {
	e.findings = append(e.findings, finding{reason: reason, warning: true, text: text, groups: groups})
	return text
}

// warnings is warning for several texts that concern everybody.
func (e *explainer) warnings(reason slimcppb.Reason, texts []string) []string {
	for _, text := range texts {
		e.warning(reason, text)
	}
	return texts
}

// fail records why what is explained does not work. The first reason counts.
func (e *explainer) fail(reason slimcppb.Reason) { e.reason = cmp.Or(e.reason, reason) }

// causes groups findings by their reason, in the order in which the reasons were found.
func causes(findings []finding, request *slimcppb.ConvergenceRequest) []*slimcppb.Cause {
	var all []*slimcppb.Cause
	room := maxVerboseBytes
	for _, f := range findings {
		if group := request.GetGroup(); group != "" && len(f.groups) > 0 && !slices.Contains(f.groups, group) {
			continue
		}
		at := slices.IndexFunc(all, func(c *slimcppb.Cause) bool { return c.GetReason() == f.reason && c.GetWarning() == f.warning })
		if at < 0 {
			at, all = len(all), append(all, &slimcppb.Cause{Reason: f.reason, Warning: f.warning})
		}
		cause := all[at]
		if cause.Count++; cause.Count <= maxExamples || request.GetVerbose() && len(f.text) <= room {
			cause.Messages = append(cause.Messages, f.text)
			room -= len(f.text)
		}
	}
	return all
}

// nodeReason is the reason of a node that is in trouble and has not departed.
func nodeReason(node *fsm.Node) slimcppb.Reason {
	switch {
	case node.State == fsm.NodeLeaving:
		return slimcppb.Reason_REASON_NODE_LEAVING
	case !node.Connected():
		return slimcppb.Reason_REASON_NODE_DISCONNECTED
	}
	return slimcppb.Reason_REASON_NODE_SILENT
}

// linkReason is the reason of a live link that does not work.
func linkReason(link *fsm.Link) slimcppb.Reason {
	switch {
	case link.DisputedBy != "":
		return slimcppb.Reason_REASON_LINK_DISPUTED
	case link.Status == fsm.LinkFailed:
		return slimcppb.Reason_REASON_LINK_FAILED
	case link.Status == fsm.LinkConnecting:
		return slimcppb.Reason_REASON_LINK_UNCLAIMED
	}
	return slimcppb.Reason_REASON_LINK_PENDING
}

// replicaReason is the reason of a member that is not healthy.
func replicaReason(member cluster.MemberStatus) slimcppb.Reason {
	switch {
	case member.BootID == "":
		return slimcppb.Reason_REASON_REPLICA_UNREACHABLE
	case member.Corruption != "":
		return slimcppb.Reason_REASON_REPLICA_CORRUPT
	case member.Draining:
		return slimcppb.Reason_REASON_REPLICA_STOPPING
	case member.DiskProblem != "":
		return slimcppb.Reason_REASON_REPLICA_DISK_FAILED
	}
	return slimcppb.Reason_REASON_REPLICA_UNHEALTHY
}
