package guard

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/namerules"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

type reason = slimcppb.GuardReason

const (
	allowed         = slimcppb.GuardReason_GUARD_REASON_NONE
	outsideSegments = slimcppb.GuardReason_GUARD_REASON_SEGMENT
	notExported     = slimcppb.GuardReason_GUARD_REASON_EXPORT
	foreignSource   = slimcppb.GuardReason_GUARD_REASON_SOURCE
	foreignName     = slimcppb.GuardReason_GUARD_REASON_SUBSCRIPTION
	steering        = slimcppb.GuardReason_GUARD_REASON_STEERING
	falseName       = slimcppb.GuardReason_GUARD_REASON_FALSE_NAME
	tooLarge        = slimcppb.GuardReason_GUARD_REASON_TOO_LARGE
	noLink          = slimcppb.GuardReason_GUARD_REASON_NO_LINK
	foreignLink     = slimcppb.GuardReason_GUARD_REASON_FOREIGN_LINK
	unreadable      = slimcppb.GuardReason_GUARD_REASON_UNREADABLE
)

// Hashes are those of the three parts of a name. A node routes by them alone, and anybody can find a second
// text with a given hash. So the rules go by them too.
type Hashes [3]uint64

// Policy gives the verdicts under one set of terms (protocol G2). It never changes.
type Policy struct {
	terms *slimcppb.GuardTerms
	rules *namerules.Set
	// words has each text that can decide a verdict, by its hash. All other texts are alike to the rules.
	words map[uint64]string
	// segments has, for each group, the groups of each of its segments in order.
	segments map[string][][]string
}

// nothingAllowed stands in for rules that this version cannot read. To leave one out could allow too much.
var nothingAllowed = &slimcppb.NameRules{Rules: []*slimcppb.NameRule{{Match: "*/*/*", Announce: &slimcppb.GroupList{}}}}

// NewPolicy takes terms, which may be nil. Rules count even if they only report, so that a guard which
// reports too shows what both would refuse. With an error, the policy refuses every name.
func NewPolicy(terms *slimcppb.GuardTerms) (_ *Policy, err error) {
	rules, problems := namerules.Compile(terms.GetNames(), fsm.CheckGroup)
	if len(problems) > 0 {
		err = problems[0]
		rules, _ = namerules.Compile(nothingAllowed, fsm.CheckGroup)
	}
	p := &Policy{terms: terms, rules: rules, words: map[uint64]string{}, segments: map[string][][]string{}}
	for _, segment := range terms.GetSegments() {
		groups := slices.Sorted(slices.Values(segment.GetGroups()))
		for _, group := range groups {
			p.words[fsm.HashComponent(group)] = group
			p.segments[group] = append(p.segments[group], groups)
		}
	}
	for _, rule := range terms.GetNames().GetRules() {
		for part := range strings.SplitSeq(rule.GetMatch(), "/") {
			p.words[fsm.HashComponent(part)] = part
		}
	}
	return p, err
}

// judges reports whether a group is a tenant.
func (p *Policy) judges(group string) bool {
	return p.terms.GetGuard() != nil && !slices.Contains(p.terms.GetGuard().GetTrusted(), group)
}

// enforces reports whether what is refused of a group is kept from the node.
func (p *Policy) enforces(group string) bool {
	return p.judges(group) && !p.terms.GetGuard().GetReport()
}

func (p *Policy) hasSegment(group string) bool { return len(p.segments[group]) > 0 }

// hasRulesOf reports whether two policies differ at most in segments and links, as when a tenant has joined.
func (p *Policy) hasRulesOf(other *Policy) bool {
	return proto.Equal(p.terms.GetGuard(), other.terms.GetGuard()) && proto.Equal(p.terms.GetNames(), other.terms.GetNames())
}

// verdict says why a tenant may not send a message.
func (p *Policy) verdict(tenant string, h *header) reason {
	switch flaw := h.flaw(); {
	case flaw != allowed:
		return flaw
	case h.kind == link && p.isForeignLink(tenant, h.linkID):
		return foreignLink
	case h.kind == publish:
		return p.Publication(tenant, h.source.hashes, h.destination.hashes)
	case (h.kind == subscribe || h.kind == unsubscribe) && !p.mayAnnounce(tenant, h.destination.hashes):
		return foreignName
	}
	return allowed
}

// Publication says why a tenant may not send from one name to another.
//
// Any source passes to a name that the tenant may announce. The tree of a channel, or of a service at
// several sites, leads the messages of others through each group that announces it.
func (p *Policy) Publication(tenant string, source, destination Hashes) slimcppb.GuardReason {
	rule, first := p.ruleOf(destination)
	switch {
	case rule == nil || rule.MayAnnounce(first, tenant):
		return allowed
	case !slices.ContainsFunc(p.segments[tenant], func(groups []string) bool { return rule.AnyMayAnnounce(first, groups) }):
		return outsideSegments
	case !rule.Exports(first, tenant):
		return notExported
	case !p.mayAnnounce(tenant, source):
		return foreignSource
	}
	return allowed
}

// isForeignLink is false for an unknown id, since a new link can be ahead of the terms.
func (p *Policy) isForeignLink(tenant, id string) bool {
	owner, known := p.terms.GetLinks()[id]
	return known && owner != tenant
}

func (p *Policy) mayAnnounce(tenant string, name Hashes) bool {
	rule, first := p.ruleOf(name)
	return rule == nil || rule.MayAnnounce(first, tenant)
}

func (p *Policy) ruleOf(name Hashes) (_ *namerules.Rule, first string) {
	first = p.words[name[0]]
	return p.rules.Find(first, p.words[name[1]], p.words[name[2]]), first
}
