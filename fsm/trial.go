package fsm

import (
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// After returns the state that a command would leave, or the error with which it would fail. It applies
// the command to a copy of the view, so it changes nothing and does not hold up the log.
func (v *View) After(command *slimcppb.Command, now time.Time) (*View, error) {
	a := v.trialApplier(&slimcppb.Command{Payload: command.GetPayload(), TimeUnixNanos: now.UnixNano()})
	if err := a.applyIfNotStale().Err; err != nil {
		return nil, err
	}
	return &View{tables: *a.tables}, nil
}

// trialApplier returns an applier for a command as the next entry, on a copy of the view.
func (v *View) trialApplier(command *slimcppb.Command) *applier {
	v.copyMu.Lock()
	state := v.copy()
	v.copyMu.Unlock()
	state.meta.Index++
	command.Schema, command.Generation, command.Term = v.meta.ActiveSchema, v.meta.Generation, v.meta.Term
	return &applier{
		tables: &state, changes: &Changes{}, position: Position{Index: state.meta.Index}, term: v.meta.Term, command: command,
		graphBefore: v.graph, knownSchema: SchemaVersion, linkBudget: new(entryLinkBudget),
	}
}

// withoutNodes returns the state after some nodes have lost their sessions, links and names.
func (v *View) withoutNodes(nodes []*Node) *View {
	if len(nodes) == 0 {
		return v
	}
	a := v.trialApplier(&slimcppb.Command{})
	for _, node := range nodes {
		a.expelNodes(node.Group, node.LocalID)
	}
	a.onTopologyChanged()
	a.updateBlockedPairs()
	return &View{tables: *a.tables}
}

// withNewLinksUp returns the state once the links that nobody has tried yet are up. Paths avoid such a link
// for the time of its dial, which says nothing about a change. before is the state before that change.
func (v *View) withNewLinksUp(before *View) *View {
	a := v.trialApplier(&slimcppb.Command{})
	for link := range v.Links() {
		if link.Live() && link.Avoided && (!before.Allowed(link.SourceGroup, link.DestGroup) || before.isUntried(link)) {
			a.setAvoided(link, false)
		}
	}
	a.updateBlockedPairs()
	return &View{tables: *a.tables}
}

// isUntried reports whether a link is the first of its groups, and its first dial has no result yet.
func (t *tables) isUntried(link *Link) bool {
	_, isReplacement := t.deletedLinkBetween(link.SourceGroup, link.DestGroup)
	return !isReplacement && link.Failures == 0 && link.HungAt == 0 && link.ReachedAt.IsZero()
}

// withSettingsOf returns the state to which a restore leads once the present nodes have registered again:
// those nodes with their names, under the settings, secrets and evictions of the merged snapshot.
func (v *View) withSettingsOf(merged *tables) *View {
	a, saved := v.trialApplier(&slimcppb.Command{}), merged.copy()
	// The leader would render an unchanged template as it has now.
	if saved.fleet.GetTopology().GetSegmentsTemplate() != v.fleet.GetTopology().GetSegmentsTemplate() {
		a.rendered = saved.rendered
	}
	a.fleet, a.segments, a.secrets, a.evictions = saved.fleet, saved.segments, saved.secrets, saved.evictions
	a.compileRules()
	a.expelEvictedNodes()
	a.onGuardChanged()
	a.updateBlockedPairs()
	return &View{tables: *a.tables}
}
