package northbound

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// ExplainLink says why two groups are linked, or what is in the way.
func (s *Service) ExplainLink(ctx context.Context, request *slimcppb.ExplainLinkRequest) (*slimcppb.Explanation, error) {
	a, b := request.GetGroupA(), request.GetGroupB()
	switch {
	case a == "" || b == "":
		return nil, s.statusOf(argumentError("group_a and group_b must not be empty"))
	case a == b:
		return nil, s.statusOf(argumentError("group_a and group_b are both %s: the nodes of one group connect among themselves", shown(a)))
	}
	if err := cmp.Or(checkLength("group_a", a), checkLength("group_b", b)); err != nil {
		return nil, s.statusOf(err)
	}
	view, err := s.view(ctx)
	if err != nil {
		return nil, err
	}
	e := s.explainer(view)
	explanation := e.explanation(e.explainPair(a, b))
	// The verdict is about the link itself, for scripts that wait for one.
	if way := view.Forest([]string{b}).Path(a, b); len(way) > 2 && !view.Allowed(a, b) && e.explainWay(way) {
		explanation.Through = new(strings.Join(way[1:len(way)-1], ", "))
	}
	if history := s.history(ctx, view); history != nil {
		explanation.Losses = history.Losses(a, b, e.now)
		if _, linked := view.LinkBetween(a, b); linked || explanation.Losses.GetCount() > 0 {
			e.sayLosses(explanation.Losses)
		}
	}
	explanation.Lines = e.lines
	return explanation, nil
}

// sayLosses says how often a link went down, and why, the latest reason first.
func (e *explainer) sayLosses(losses *slimcppb.LinkLosses) {
	period := "in the last hour"
	if since := time.Unix(0, losses.GetSinceUnixNanos()); e.now.Sub(since) < time.Hour {
		period += ", as far as this replica knows: it has counted since " + e.at(since)
	}
	if losses.GetCount() == 0 {
		e.say("the link was not lost %s", period)
		return
	}
	e.say("the link was lost %s %s", times(losses.GetCount()), period)
	var latest []*slimcppb.LinkLoss
	counts := map[string]uint64{}
	for _, loss := range slices.Backward(losses.GetLatest()) {
		if counts[loss.GetReason()]++; counts[loss.GetReason()] == 1 {
			latest = append(latest, loss)
		}
	}
	told := uint64(0)
	for _, loss := range atMost(latest, maxNamed) {
		told += counts[loss.GetReason()]
		e.say("lost %s, last at %s: %s", times(counts[loss.GetReason()]), e.at(time.Unix(0, loss.GetTimeUnixNanos())), loss.GetReason())
	}
	if told < losses.GetCount() {
		e.say("lost %s more, earlier or for other reasons", times(losses.GetCount()-told))
	}
}

func times(count uint64) string {
	if count == 1 {
		return "once"
	}
	return fmt.Sprintf("%d times", count)
}

// explainPair reports whether the link of two groups works.
func (e *explainer) explainPair(a, b string) bool {
	e.sayTopology(a, b)
	if e.view.Blocked(a, b) && e.view.WayAround(a, b) {
		e.say("names are led around groups %s and %s: %s", a, b, e.blockedBy(a, b))
	}
	firstConnected, secondConnected := e.sayGroup(a), e.sayGroup(b)
	link, linked := e.view.LinkBetween(a, b)
	if linked {
		e.say("link %s: node %s dials %s, which node %s offers", link.ID, link.SourceNode, push.EndpointURL(link), link.EndpointNode)
		e.lines = append(e.lines, e.linkState(link)...)
		return e.judgeLink(link)
	}
	if e.view.Allowed(a, b) && firstConnected && secondConnected {
		reason, text := newPairs(e.view).reason(a, b)
		e.sayFailure(reason, "%s", cmp.Or(text, "there is no link yet, and nothing that is known stands in its way"))
	} else {
		e.fail(slimcppb.Reason_REASON_NOT_IN_TOPOLOGY) // unless a group has no connected node
	}
	if former := e.formerLink(a, b); former != nil {
		e.say("link %s from node %s was deleted: %s", former.ID, former.SourceNode, former.StatusMessage)
		if !former.Gone {
			e.say("node %s still holds the deleted link", former.SourceNode)
		}
	}
	return false
}

// explainWay reports whether messages pass between two groups that the topology joins only
// through others, such as the spokes of a hub.
func (e *explainer) explainWay(way []string) bool {
	e.say("they need no link of their own: messages go %s", strings.Join(way, " → "))
	works := true
	for i, to := range way[1:] {
		link, linked := e.view.LinkBetween(way[i], to)
		if !linked {
			_, text := newPairs(e.view).reason(way[i], to)
			e.say("%s → %s: there is no link yet: %s", way[i], to, cmp.Or(text, "it will be made"))
			works = false
			continue
		}
		e.say("%s → %s: link %s: %s", way[i], to, link.ID, strings.Join(e.linkState(link), "; "))
		works = e.judgeLink(link) && works
	}
	for _, class := range e.view.NameClasses() {
		if !slices.Equal(class.Groups, way[len(way)-1:]) {
			continue
		}
		if text := e.tooLong(way, class.Records); text != "" {
			e.say("%s", text)
			return false
		}
	}
	return works
}

// blockedBy says why names are led around two groups that the topology links.
func (e *explainer) blockedBy(a, b string) string {
	switch link, linked := e.view.LinkBetween(a, b); {
	case linked && link.Exhausted:
		return fmt.Sprintf("every way to make link %s was tried in vain, and it goes on being tried", link.ID)
	case linked && link.Status == fsm.LinkApplied:
		return fmt.Sprintf("a node at an end of link %s is not connected", link.ID)
	case linked:
		return fmt.Sprintf("link %s does not stand", link.ID)
	case !push.GroupConnected(e.view, a) || !push.GroupConnected(e.view, b):
		return "one of them has no connected node, so there is no link"
	}
	return "neither of them has a node with an external endpoint, so there is no link"
}

// templateProblem says why the topology's template is not rendered for the groups that
// there are.
func (e *explainer) templateProblem() []string {
	if problem := e.view.Rendered().GetError(); problem != "" {
		return []string{"the topology is the last good one, since its template fails for the groups that there are: " + problem}
	}
	return nil
}

func (e *explainer) sayTopology(a, b string) {
	e.lines = append(e.lines, e.templateProblem()...)
	edge := [2]string{min(a, b), max(a, b)}
	segments := e.segmentsWith(func(s fsm.SegmentInfo) bool { return slices.Contains(s.Edges, edge) })
	if len(segments) > 0 {
		e.say("the topology links groups %s and %s in %s", a, b, inSegments(segments))
		return
	}
	for _, group := range []string{a, b} {
		if _, known := e.view.Group(group); !known && e.view.ConfigManaged() {
			e.say("no segment links groups %s and %s; wildcards match only groups that have a node", a, b)
			return
		}
	}
	e.say("no segment of the topology links groups %s and %s", a, b)
}

// formerLink returns the link of two groups that was deleted last, nil if none is
// remembered.
func (e *explainer) formerLink(a, b string) *fsm.Link {
	var last *fsm.Link
	for link := range e.view.Links() {
		between := link.SourceGroup == a && link.DestGroup == b || link.SourceGroup == b && link.DestGroup == a
		if between && !link.Live() && (last == nil || link.SourceRevision > last.SourceRevision) {
			last = link
		}
	}
	return last
}

// judgeLink reports whether a live link carries messages, and records why not.
func (e *explainer) judgeLink(link *fsm.Link) bool {
	works := link.Status == fsm.LinkApplied && link.DisputedBy == ""
	if !works {
		e.fail(linkReason(link))
	}
	if text := e.unstable(link); text != "" && !slices.Contains(e.lines, text) {
		e.say("%s", text)
	}
	return e.explainRisks(link) && works
}

// explainRisks says what loses messages at the ends of a link, and reports whether nothing does.
func (e *explainer) explainRisks(link *fsm.Link) (none bool) {
	none = e.sayRisk(slimcppb.Reason_REASON_LINK_END_GONE, e.endGone(link))
	none = e.sayRisk(slimcppb.Reason_REASON_NODE_HUNG, e.hungDial(link)) && none
	none = e.sayRisk(e.unwatched(link)) && none
	return e.explainStale(slices.Values([]string{link.SourceNode, link.DestNode})) && none
}

// explainStale names the nodes that keep misleading routes over links, and reports whether none does.
func (e *explainer) explainStale(ids iter.Seq[string]) (none bool) {
	none = true
	for id := range ids {
		if node, ok := e.view.Node(id); ok {
			none = e.sayRisk(slimcppb.Reason_REASON_ROUTE_STALE, e.staleRoutes(node)) && none
		}
	}
	return none
}

// sayRisk says a text once, and reports whether it is empty.
func (e *explainer) sayRisk(reason slimcppb.Reason, text string) (none bool) {
	if text != "" && !slices.Contains(e.lines, text) {
		e.sayFailure(reason, "%s", text)
	}
	return text == ""
}

// linkState says where a live link stands, one fact a line.
func (e *explainer) linkState(link *fsm.Link) (lines []string) {
	say := func(text string, args ...any) { lines = append(lines, fmt.Sprintf(text, args...)) }
	switch link.Status {
	case fsm.LinkPending:
		if reason := e.notDialledReason(link); reason != "" {
			say("it has waited to be dialled by node %s since %s: %s", link.SourceNode, e.at(link.UpdatedAt), reason)
		} else {
			say("node %s has been dialling since %s", link.SourceNode, e.at(link.UpdatedAt))
		}
		if link.StatusMessage != "" {
			say("reason for dialling: %s", link.StatusMessage)
		}
	case fsm.LinkConnecting:
		say("node %s acknowledged the dial; since %s no node of group %s has claimed the connection",
			link.SourceNode, e.at(link.UpdatedAt), link.DestGroup)
	case fsm.LinkFailed:
		say("it was dialled at %s and failed, %d in a row: %s", e.at(link.UpdatedAt), link.Failures, link.StatusMessage)
		say("the next try is due at %s", link.UpdatedAt.Add(redialAfter(link.Failures)).UTC().Format(time.RFC3339))
	case fsm.LinkApplied:
		say("it has been up since %s, from node %s to node %s", e.at(link.UpdatedAt), link.SourceNode, link.DestNode)
	}
	if len(link.Tried) > 0 {
		say("other ways to dial it that failed before: %d", len(link.Tried))
	}
	if link.Exhausted {
		say("it has not stood since every way to dial it failed")
	}
	if link.FullState {
		say("no other way being left, it is dialled with the node's own settings")
	}
	if link.DisputedBy != "" {
		say("its end at node %s is disputed by node %s; the connection list of node %s will tell",
			link.DestNode, link.DisputedBy, link.SourceNode)
	}
	return lines
}

// notDialledReason says why a pending link is not dialled now, empty if it is.
func (e *explainer) notDialledReason(link *fsm.Link) string {
	source, ok := e.view.Node(link.SourceNode)
	switch group, _ := e.view.Group(link.DestGroup); {
	case !ok || !source.Connected():
		return "the node is not connected"
	case source.Silent:
		return "the node does not answer"
	case e.view.Withheld(link):
		return "a sibling hung in that dial"
	case group == nil || group.Connected == 0:
		return fmt.Sprintf("group %s has no connected node", link.DestGroup)
	}
	return ""
}

// redialAfter is how long a link waits after that many failed dials in a row:
// 1 s, doubled each time, at most 60 s (protocol C11).
func redialAfter(failures uint32) time.Duration {
	return min(time.Second<<(min(max(failures, 1), 7)-1), time.Minute)
}
