package guard

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/config/namerules"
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

// NameHashes are the hashes of a name's three components. A node routes by hashes alone, and anybody can
// find a second text with a given hash. So the rules are matched by hashes too.
type NameHashes [3]uint64

// Policy authorizes tenants' messages under one set of GuardTerms (protocol G2). It is immutable.
type Policy struct {
	terms *slimcppb.GuardTerms
	rules *namerules.Set
	// textByHash maps a hash back to its text, for each group name and each component in a rule. Other
	// texts need no entry, since the rules do not distinguish them.
	textByHash map[uint64]string
	// segmentsByGroup maps a group to its segments, each as a sorted list of groups.
	segmentsByGroup map[string][][]string
}

// nothingAllowed is the deny-all rule that replaces rules which this version cannot parse. Skipping
// such a rule could allow too much.
var nothingAllowed = &slimcppb.NameRules{Rules: []*slimcppb.NameRule{{Match: "*/*/*", Announce: &slimcppb.GroupList{}}}}

// NewPolicy compiles the guard's configuration, which may be nil. It includes name rules that are only
// in report mode, so that a guard in report mode shows what would be refused if both were enforced. If
// there is an error, the returned policy refuses every name.
func NewPolicy(terms *slimcppb.GuardTerms) (_ *Policy, err error) {
	rules, problems := namerules.Compile(terms.GetNames(), fsm.CheckGroup)
	if len(problems) > 0 {
		err = problems[0]
		rules, _ = namerules.Compile(nothingAllowed, fsm.CheckGroup)
	}
	p := &Policy{terms: terms, rules: rules, textByHash: map[uint64]string{}, segmentsByGroup: map[string][][]string{}}
	for _, segment := range terms.GetSegments() {
		groups := slices.Sorted(slices.Values(segment.GetGroups()))
		for _, group := range groups {
			p.textByHash[fsm.HashComponent(group)] = group
			p.segmentsByGroup[group] = append(p.segmentsByGroup[group], groups)
		}
	}
	for _, rule := range terms.GetNames().GetRules() {
		for part := range strings.SplitSeq(rule.GetMatch(), "/") {
			p.textByHash[fsm.HashComponent(part)] = part
		}
	}
	return p, err
}

// isTenant reports whether a guard is configured and the group is not trusted.
func (p *Policy) isTenant(group string) bool {
	return p.terms.GetGuard() != nil && !slices.Contains(p.terms.GetGuard().GetTrusted(), group)
}

// enforces reports whether a group's refused messages are blocked, rather than only counted.
func (p *Policy) enforces(group string) bool {
	return p.isTenant(group) && !p.terms.GetGuard().GetReport()
}

func (p *Policy) hasSegment(group string) bool { return len(p.segmentsByGroup[group]) > 0 }

// hasSameRules reports whether two policies differ at most in segments and links, as when a tenant has joined.
func (p *Policy) hasSameRules(other *Policy) bool {
	return proto.Equal(p.terms.GetGuard(), other.terms.GetGuard()) && proto.Equal(p.terms.GetNames(), other.terms.GetNames())
}

// verdict returns the reason why a tenant may not send a message, or allowed.
func (p *Policy) verdict(tenant string, h *header) reason {
	switch violation := h.ruleIndependentViolation(); {
	case violation != allowed:
		return violation
	case h.kind == link && p.isOtherGroupsLink(tenant, h.linkID):
		return foreignLink
	case h.kind == publish:
		return p.PublishVerdict(tenant, h.source.Hashes, h.destination.Hashes)
	case (h.kind == subscribe || h.kind == unsubscribe) && !p.mayAnnounce(tenant, h.destination.Hashes):
		return foreignName
	}
	return allowed
}

// PublishVerdict returns the reason why a tenant may not send from source to destination, or
// GUARD_REASON_NONE if it may.
//
// The source is not checked if the tenant may announce the destination. That is because the routes of a
// channel, or of a service at several sites, lead other groups' messages through each group that
// announces it.
func (p *Policy) PublishVerdict(tenant string, source, destination NameHashes) slimcppb.GuardReason {
	rule, first := p.ruleOf(destination)
	switch {
	case rule == nil || rule.MayAnnounce(first, tenant):
		return allowed
	case !slices.ContainsFunc(p.segmentsByGroup[tenant], func(groups []string) bool { return rule.AnyMayAnnounce(first, groups) }):
		return outsideSegments
	case !rule.ExportsTo(first, tenant):
		return notExported
	case !p.mayAnnounce(tenant, source):
		return foreignSource
	}
	return allowed
}

// isOtherGroupsLink reports whether a link id belongs to another group. It is false for an unknown id,
// since a new link can arrive before the guard's configuration lists it.
func (p *Policy) isOtherGroupsLink(tenant, id string) bool {
	owner, known := p.terms.GetLinks()[id]
	return known && owner != tenant
}

func (p *Policy) mayAnnounce(tenant string, name NameHashes) bool {
	rule, first := p.ruleOf(name)
	return rule == nil || rule.MayAnnounce(first, tenant)
}

func (p *Policy) ruleOf(name NameHashes) (_ *namerules.Rule, first string) {
	first = p.textByHash[name[0]]
	return p.rules.Find(first, p.textByHash[name[1]], p.textByHash[name[2]]), first
}
