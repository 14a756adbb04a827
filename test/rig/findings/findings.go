package findings

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// List is some findings.
type List []*slimcppb.Finding

// Of returns the findings of a verbose status.
func Of(status *slimcppb.ConvergenceResponse) (all List) {
	for _, cause := range status.GetCauses() {
		all = append(all, cause.GetFindings()...)
	}
	return all
}

// InTheWay returns the findings for which an explanation fails. The first gives its reason.
func InTheWay(answer *slimcppb.Explanation) List { return List(answer.GetFindings()).WithImpact() }

// Where returns the findings that pass a test.
func (l List) Where(passes func(*slimcppb.Finding) bool) List {
	return slices.DeleteFunc(slices.Clone(l), func(f *slimcppb.Finding) bool { return !passes(f) })
}

// Any reports whether there is a finding.
func (l List) Any() bool { return len(l) > 0 }

// With returns the findings with one of some reasons.
func (l List) With(reasons ...slimcppb.Reason) List {
	return l.Where(func(f *slimcppb.Finding) bool { return slices.Contains(reasons, f.GetReason()) })
}

// WithImpact returns the findings that put messages at risk.
func (l List) WithImpact() List {
	return l.Where(func(f *slimcppb.Finding) bool { return f.GetImpact() != slimcppb.Impact_IMPACT_NONE })
}

// About returns the findings whose subject is a node, a group or a service.
func (l List) About(name string) List {
	return l.Where(func(f *slimcppb.Finding) bool {
		return f.GetSubject().GetName() == name && f.GetSubject().GetPeer() == ""
	})
}

// In returns the findings that name one of some groups.
func (l List) In(groups ...string) List {
	return l.Where(func(f *slimcppb.Finding) bool {
		return slices.ContainsFunc(f.GetGroups(), func(group string) bool { return slices.Contains(groups, group) })
	})
}

// AlsoIn returns the findings for which another list has one with the same reason and subject.
func (l List) AlsoIn(other List) List {
	return l.Where(func(f *slimcppb.Finding) bool { return other.With(f.GetReason()).has(f.GetSubject()) })
}

// DueTo returns the findings that are related to the subject of one in another list.
func (l List) DueTo(other List) List {
	return l.Where(func(f *slimcppb.Finding) bool { return slices.ContainsFunc(f.GetRelated(), other.has) })
}

func (l List) has(subject *slimcppb.Subject) bool {
	return slices.ContainsFunc(l, func(f *slimcppb.Finding) bool { return proto.Equal(f.GetSubject(), subject) })
}

// Away reports whether a node is named as not connected.
func (l List) Away(id string) bool {
	return l.With(slimcppb.Reason_REASON_NODE_DISCONNECTED, slimcppb.Reason_REASON_NODE_GONE).About(id).Any()
}

// HasPresentRisk reports whether messages are at risk for another cause than a service that a node is back
// without. Such a loss lasts for minutes after each crash, and must not pass for the alarm of a later fault.
func (l List) HasPresentRisk() bool {
	isAway := func(node *slimcppb.Subject) bool { return l.Away(node.GetName()) }
	return slices.ContainsFunc(l.WithImpact(), func(f *slimcppb.Finding) bool {
		return f.GetReason() != slimcppb.Reason_REASON_SERVICE_LOST || slices.ContainsFunc(f.GetRelated(), isAway)
	})
}

func (l List) String() string {
	var text strings.Builder
	for _, f := range l {
		fmt.Fprintf(&text, "\n    %v, %v: %s", f.GetReason(), f.GetImpact(), f.GetCause())
	}
	return text.String()
}
