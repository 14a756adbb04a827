package diagnose

import (
	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Level is the colour of a group, node or link on the console's map. A higher level is worse.
type Level int

// The levels.
const (
	Working  Level = iota
	Degraded       // it has a finding, but no message is known to be lost
	Failing
)

// Health indexes the worst finding of a report by group, node and link.
type Health struct {
	worstBySubject map[Subject]*Finding
	outageByGroup  map[string]*Finding
}

// Health indexes the findings by their subjects, except routine findings and those that another finding
// explains. A finding that is not about a link also counts for its groups, and a risk to the whole
// fleet counts for every group.
func (r *Report) Health() *Health {
	h := &Health{worstBySubject: map[Subject]*Finding{}, outageByGroup: map[string]*Finding{}}
	for _, f := range r.Findings {
		if f.Routine || f.explainedByOther {
			continue
		}
		h.keepWorst(f.Subject, f)
		if isOutage(f) {
			h.outageByGroup[f.Subject.Name] = f
		}
		if f.Subject.Kind != slimcppb.SubjectKind_SUBJECT_KIND_LINK {
			for _, group := range f.Groups {
				h.keepWorst(groupSubject(group), f)
			}
		}
	}
	return h
}

func (h *Health) keepWorst(subject Subject, f *Finding) {
	h.worstBySubject[subject] = worseFinding(h.worstBySubject[subject], f)
}

func worseFinding(a, b *Finding) *Finding {
	if a == nil || b != nil && b.Impact > a.Impact {
		return b
	}
	return a
}

// Group returns the worst finding of a group, or nil.
func (h *Health) Group(name string) *Finding {
	if fleet := h.worstBySubject[Subject{}]; fleet != nil && fleet.Impact > None {
		return worseFinding(h.worstBySubject[groupSubject(name)], fleet)
	}
	return h.worstBySubject[groupSubject(name)]
}

// Node returns the worst finding of a node, or nil. The outage of its group counts too.
func (h *Health) Node(node *fsm.Node) *Finding {
	return worseFinding(h.worstBySubject[nodeSubject(node.ID)], h.outageByGroup[node.Group])
}

// Link returns the worst finding of a pair of groups, or nil. The outage of either counts too.
func (h *Health) Link(a, b string) *Finding {
	return worseFinding(h.worstBySubject[linkSubject(a, b)], worseFinding(h.outageByGroup[a], h.outageByGroup[b]))
}

// Level returns the colour of an object whose worst finding is f, which may be nil.
func (f *Finding) Level() Level {
	switch {
	case f == nil:
		return Working
	case f.Impact == Loss:
		return Failing
	}
	return Degraded
}
