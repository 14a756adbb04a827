package diagnose

import (
	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Level is the colour of something on a map. A higher one is worse.
type Level int

// The levels.
const (
	Working  Level = iota
	Degraded       // It has a finding, and no loss is known.
	Failing
)

// Health says where the findings of a report are.
type Health struct {
	worst   map[Subject]*Finding
	outages map[string]*Finding
}

// Health places each finding at its subject. One that is not about a link also shows at its groups,
// and a risk of the whole fleet at every group.
func (r *Report) Health() *Health {
	h := &Health{worst: map[Subject]*Finding{}, outages: map[string]*Finding{}}
	for _, f := range r.Findings {
		if f.Routine || f.secondary {
			continue
		}
		h.place(f.Subject, f)
		if isOutage(f) {
			h.outages[f.Subject.Name] = f
		}
		if f.Subject.Kind != slimcppb.SubjectKind_SUBJECT_KIND_LINK {
			for _, group := range f.Groups {
				h.place(ofGroup(group), f)
			}
		}
	}
	return h
}

func (h *Health) place(subject Subject, f *Finding) { h.worst[subject] = worse(h.worst[subject], f) }

func worse(a, b *Finding) *Finding {
	if a == nil || b != nil && b.Impact > a.Impact {
		return b
	}
	return a
}

// Group returns the worst finding of a group, or nil.
func (h *Health) Group(name string) *Finding {
	if fleet := h.worst[Subject{}]; fleet != nil && fleet.Impact > None {
		return worse(h.worst[ofGroup(name)], fleet)
	}
	return h.worst[ofGroup(name)]
}

// Node returns the worst finding of a node, or nil. The outage of its group counts too.
func (h *Health) Node(node *fsm.Node) *Finding {
	return worse(h.worst[ofNode(node.ID)], h.outages[node.Group])
}

// Link returns the worst finding of a pair of groups, or nil. The outage of either counts too.
func (h *Health) Link(a, b string) *Finding {
	return worse(h.worst[ofLink(a, b)], worse(h.outages[a], h.outages[b]))
}

// Level returns the colour of what has this finding, which may be nil.
func (f *Finding) Level() Level {
	switch {
	case f == nil:
		return Working
	case f.Impact == Loss:
		return Failing
	}
	return Degraded
}
