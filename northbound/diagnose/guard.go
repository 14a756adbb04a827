package diagnose

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/text/nearest"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/note"
)

// isGuardEnforced reports whether the guard is configured and refuses messages, instead of only
// reporting them. The checks of this file find what the guard refuses, and which links it does not
// inspect (protocol G5).

func (c *checker) isGuardEnforced() bool { return c.view.Guard() != nil && !c.view.Guard().GetReport() }

// GuardRefusals yields the guard's refusal counters from the sidecars of the trusted groups, each with its node.
func (in Input) GuardRefusals() iter.Seq2[*fsm.Node, *slimcppb.GuardRefusals] {
	return func(yield func(*fsm.Node, *slimcppb.GuardRefusals) bool) {
		if in.TrafficReportOf == nil {
			return
		}
		for _, group := range slices.Compact(slices.Sorted(slices.Values(in.View.Guard().GetTrusted()))) {
			for id := range in.View.ConnectedMembers(group) {
				node, _ := in.View.Node(id)
				for _, refusals := range in.TrafficReportOf(node).GetRefusals() {
					if !yield(node, refusals) {
						return
					}
				}
			}
		}
	}
}

// refusalWords maps each reason of the guard to the words for what was refused, and why.
var refusalWords = map[slimcppb.GuardReason]struct{ noun, why string }{
	slimcppb.GuardReason_GUARD_REASON_SEGMENT:      {"message", "no group of its segments may announce the destination"},
	slimcppb.GuardReason_GUARD_REASON_EXPORT:       {"message", "the destination is not exported to it"},
	slimcppb.GuardReason_GUARD_REASON_SOURCE:       {"message", "it may not announce the source"},
	slimcppb.GuardReason_GUARD_REASON_SUBSCRIPTION: {"subscription", "it may not announce the name"},
	slimcppb.GuardReason_GUARD_REASON_STEERING:     {"message", "it may not pick a connection of the hub"},
	slimcppb.GuardReason_GUARD_REASON_FALSE_NAME:   {"message", "the text of a name does not match its hashes"},
	slimcppb.GuardReason_GUARD_REASON_TOO_LARGE:    {"message", "the message or its name is too large"},
	slimcppb.GuardReason_GUARD_REASON_NO_LINK:      {"connection", "the port is only for links"},
	slimcppb.GuardReason_GUARD_REASON_FOREIGN_LINK: {"connection", "the id is that of another group's link"},
	slimcppb.GuardReason_GUARD_REASON_UNREADABLE:   {"connection", "the sidecar cannot parse the bytes"},
}

// checkRefusedTenants returns one finding for each tenant and each reason for which the guard has
// refused its traffic, summed over all hubs. These findings have no impact, or a tenant could set off
// the operators' pagers.
func (c *checker) checkRefusedTenants() (all Findings) {
	var counters []*slimcppb.GuardRefusals
	for _, refusals := range c.input.GuardRefusals() {
		counters = append(counters, refusals)
	}
	slices.SortStableFunc(counters, note.CompareRefusals)
	for len(counters) > 0 {
		sum := &slimcppb.GuardRefusals{Tenant: counters[0].GetTenant(), Reason: counters[0].GetReason(), Enforced: counters[0].GetEnforced()}
		for ; len(counters) > 0 && note.CompareRefusals(sum, counters[0]) == 0; counters = counters[1:] {
			sum.Count += counters[0].GetCount()
			sum.Example = cmp.Or(sum.GetExample(), counters[0].GetExample())
		}
		all.add(tenantRefusalFinding(sum))
	}
	return all
}

// tenantRefusalFinding returns the finding for a tenant's summed refusals, or nil if they have ceased.
func tenantRefusalFinding(r *slimcppb.GuardRefusals) *Finding {
	if r.GetExample() == "" {
		return nil
	}
	verb, words := "would have refused", refusalWords[r.GetReason()]
	if r.GetEnforced() {
		verb = "has refused"
	}
	return groupFinding(slimcppb.Reason_REASON_TENANT_REFUSED, r.GetTenant(), "the guard %s %s of tenant %s, since %s (for example %s)",
		verb, plural(int(r.GetCount()), cmp.Or(words.noun, "message")), r.GetTenant(), cmp.Or(words.why, "a newer sidecar says so"), r.GetExample())
}

// checkUnguardedLinks finds the links between a tenant and a trusted group that no sidecar inspects.
func (c *checker) checkUnguardedLinks() (all Findings) {
	trusted := c.view.Guard().GetTrusted()
	if len(trusted) == 0 {
		return nil
	}
	// gaps maps each trusted group to the reason why one of its dialable nodes has no guard, or to "".
	// A tenant can dial any node of a hub, not only its current gateway.
	gaps := map[string]string{}
	for _, group := range trusted {
		for id := range c.view.ConnectedMembers(group) {
			node, _ := c.view.Node(id)
			if _, dialable := node.ExternalDetail(); dialable {
				gaps[group] = cmp.Or(gaps[group], c.whyUnguarded(id))
			}
		}
	}
	all.add(c.checkNoTrustedNode(trusted))
	all.add(c.checkUntrustedHubs(trusted)...)
	for link := range c.view.Links() {
		fromTrusted := slices.Contains(trusted, link.SourceGroup)
		if link.Status != fsm.LinkApplied || fromTrusted == slices.Contains(trusted, link.DestGroup) {
			continue
		}
		if fromTrusted {
			all.add(c.unguardedFinding(link, link.DestGroup, "the hub has dialled the tenant").withRemedy("the link turns by itself under guard.mode: enforce"))
		} else if why := cmp.Or(c.whyUnguarded(link.DestNode), gaps[link.DestGroup]); why != "" {
			all.add(c.unguardedFinding(link, link.SourceGroup, why))
		}
	}
	return all
}

// checkNoTrustedNode returns a finding if groups are connected while none of the groups in
// guard.trusted has a node, so that nothing is guarded.
func (c *checker) checkNoTrustedNode(trusted []string) *Finding {
	if !c.view.TrustsNobody() {
		return nil
	}
	var connected []string
	for group := range c.view.Groups() {
		if group.Name != "" && group.Connected > 0 {
			connected = append(connected, group.Name)
		}
	}
	if len(connected) == 0 {
		return nil
	}
	written, meant := guessMisspeltTrustedGroup(atMost(trusted, maxListed), connected)
	f := newFinding(slimcppb.Reason_REASON_LINK_UNGUARDED, Subject{},
		"no group in guard.trusted has a node, so nothing is guarded: it names %.100q", written)
	if meant != "" {
		f = groupFinding(f.Reason, meant, "%s, and the nearest group is %s", f.Cause, meant)
	}
	if !c.isGuardEnforced() {
		f.Impact = None
	}
	return f.withRemedy("correct guard.trusted, which needs a comma between its groups, or let the hubs join")
}

// guessMisspeltTrustedGroup returns an entry of guard.trusted, and the group that it probably means. An entry
// may contain several names, if a comma is missing. If no group is spelt similarly, meant is empty, since
// any other guess could be a tenant.
func guessMisspeltTrustedGroup(trusted, groups []string) (written, meant string) {
	for _, name := range trusted {
		for word := range strings.FieldsFuncSeq(name, func(r rune) bool { return strings.ContainsRune(" ,;", r) }) {
			if match := nearest.Match(word, slices.Values(groups)); match != "" {
				return name, match
			}
		}
	}
	return trusted[0], ""
}

// checkUntrustedHubs warns of each tenant that several other tenants dial, since it may be a hub that
// is missing from guard.trusted. It warns at the first dialler if guard.trusted seems to misspell that
// tenant: it has a similar name, of a group without a node.
func (c *checker) checkUntrustedHubs(trusted []string) (all Findings) {
	absent := slices.DeleteFunc(slices.Clone(atMost(trusted, maxListed)), func(name string) bool { _, known := c.view.Group(name); return known })
	dialled := map[string]int{}
	for link := range c.view.Links() {
		if link.Status != fsm.LinkApplied || slices.Contains(trusted, link.SourceGroup) || slices.Contains(trusted, link.DestGroup) {
			continue
		}
		dialled[link.DestGroup]++
	}
	for _, group := range slices.Sorted(maps.Keys(dialled)) {
		f := groupFinding(slimcppb.Reason_REASON_LINK_UNGUARDED, group, "several tenants dial group %s, which is not trusted and guards nothing", group)
		if misspelt := nearest.Match(group, slices.Values(absent)); misspelt != "" {
			f.Cause = fmt.Sprintf("group %s is not trusted and guards nothing; guard.trusted names %.100q, which has no node", group, misspelt)
		} else if dialled[group] < 2 {
			continue
		}
		all.add(f.withImpact(None).withRemedy("if it is a hub that you run yourself, add it to guard.trusted; never add a tenant"))
	}
	return all
}

func (c *checker) unguardedFinding(link *fsm.Link, tenant, why string) *Finding {
	f := linkFinding(slimcppb.Reason_REASON_LINK_UNGUARDED, link, "nobody guards the link of tenant %s with group %s: %s", tenant, link.PeerGroup(tenant), why)
	if !c.isGuardEnforced() {
		f.Impact = None
	}
	return f
}

// whyUnguarded returns why no guard inspects the links that a node accepts. It returns "" if a guard
// does, or if this replica has no report from the node's sidecar.
func (c *checker) whyUnguarded(id string) string {
	node, ok := c.cachedNode(id)
	if !ok {
		return ""
	}
	if detail, _ := node.ExternalDetail(); !detail.MTLS {
		return "node " + id + " accepts links itself, and not through a sidecar"
	}
	if c.sidecarReportOf != nil {
		if report := c.sidecarReportOf(node); report != nil && !report.GetGuards() {
			return "the sidecar of node " + id + " is older than 0.6.0"
		}
	}
	return ""
}

// blockingTenantBetween returns a tenant on the path between two groups, if the guard separates them
// because it lets no tenant relay their messages. Otherwise it returns "".
func (c *checker) blockingTenantBetween(from, to string) string {
	if !c.isGuardEnforced() {
		return ""
	}
	graph := c.topoPaths.graph()
	if graph.Reaches(from, to) {
		return ""
	}
	for _, group := range graph.Trusting(nil).Forest([]string{to}).Path(from, to) {
		if group != from && group != to && graph.IsTenant(group) {
			return group
		}
	}
	return ""
}
