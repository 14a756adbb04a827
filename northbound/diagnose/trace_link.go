package diagnose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// TraceLink explains why two groups are linked, or what prevents their link. losses lists the times
// that the link went down, as far as this replica remembers, or is nil.
func TraceLink(in Input, a, b string, losses *slimcppb.LinkLosses) *Trace {
	t := newTracer(in)
	path := t.view.Forest([]string{b}).Path(a, b)
	indirect := len(path) > 2 && !t.view.Allowed(a, b)
	if indirect {
		t.traceHubs(path)
	} else if path == nil {
		for _, group := range atMost(t.emptyGroupsBetween(a, b), maxListed) {
			t.reportDownHub(group)
		}
	}
	t.explainPair(a, b)
	// Also explain the indirect path. The verdict is still about the direct link, for scripts that wait
	// for that link.
	if indirect {
		before := t.failureCount
		t.explainIndirectPath(path)
		if t.failureCount == before {
			t.TransitGroups = path[1 : len(path)-1]
		}
	}
	if _, linked := t.view.LinkBetween(a, b); losses != nil && linked || losses.GetCount() > 0 {
		t.explainLinkLosses(losses)
	}
	return &t.Trace
}

func (t *tracer) explainPair(a, b string) {
	t.addInfoFinding(t.checkTopologyTemplate())
	topology := t.topologyText(a, b)
	t.addDetail("%s", topology)
	if t.hasDetour(a, b) {
		t.addLine("routes avoid the link between groups %s and %s: %s", a, b, t.whyLinkAvoided(a, b))
	}
	firstConnected, secondConnected := t.traceGroup(a), t.traceGroup(b)
	if link, linked := t.view.LinkBetween(a, b); linked {
		t.addDetail("link %s: node %s dials %s, which node %s offers", link.ID, link.SourceNode, push.EndpointURL(link), link.EndpointNode)
		t.Lines = append(t.Lines, t.describeLinkState(link)...)
		t.traceLink(link)
		return
	}
	switch {
	case !firstConnected || !secondConnected:
	case t.view.Allowed(a, b):
		_, text := t.obstacles.Obstacle(a, b)
		t.addDetail("%s", cmp.Or(text, "there is no link yet, and nothing that is known stands in its way"))
		t.recordFinding(t.unlinkedFinding(a, b), Loss)
	default:
		t.recordFinding(pairFinding(slimcppb.Reason_REASON_NOT_IN_TOPOLOGY, a, b, "%s", topology), Loss)
	}
	if former := t.lastDeletedLink(a, b); former != nil {
		t.addDetail("link %s from node %s was deleted: %s", former.ID, former.SourceNode, former.StatusMessage)
		if !former.Gone {
			t.addLine("node %s still holds the deleted link", former.SourceNode)
		}
	}
}

// explainIndirectPath follows messages between two groups that the topology joins only through others, such as
// the spokes of a hub.
func (t *tracer) explainIndirectPath(path []string) {
	t.addLine("they need no link of their own: messages go %s", strings.Join(path, " → "))
	for i, to := range path[1:] {
		if link, linked := t.view.LinkBetween(path[i], to); linked {
			t.addDetail("%s → %s: link %s: %s", path[i], to, link.ID, strings.Join(t.describeLinkState(link), "; "))
			t.traceLink(link)
		} else {
			t.addDetail("%s → %s: %s", path[i], to, t.traceMissingLink(path[i], to))
		}
	}
	for _, class := range t.view.NameClasses() {
		if slices.Equal(class.Groups, path[len(path)-1:]) {
			t.addLossFinding(t.checkPathLength("messages", path, class.Records))
		}
	}
}

// traceMissingLink records that a message needs a link which does not exist, and returns a description of that.
func (t *tracer) traceMissingLink(a, b string) string {
	t.recordFinding(t.unlinkedFinding(min(a, b), max(a, b)), Loss)
	_, text := t.obstacles.Obstacle(a, b)
	return "there is no link yet: " + cmp.Or(text, "it will be made")
}

// traceLink adds to the trace the findings about a link that is not deleted.
func (t *tracer) traceLink(link *fsm.Link) {
	if down := t.checkLinkDown(link); down != nil && link.Status == fsm.LinkApplied {
		t.recordFinding(down, Unknown) // the link is up, but two nodes claim its accepting end
	} else if down != nil {
		t.recordFinding(down, Loss)
	}
	t.traceLinkEnds(link)
	t.traceStalls(link.SourceGroup, link.DestGroup)
	t.traceStalls(link.DestGroup, link.SourceGroup)
}

// traceLinkEnds runs the checks for faults at the ends of a link that lose messages.
func (t *tracer) traceLinkEnds(link *fsm.Link) {
	t.addInfoFinding(t.checkUnstableLink(link))
	t.addRiskFinding(t.checkLinkEndGone(link))
	t.addRiskFinding(t.checkHungDial(link))
	t.addRiskFinding(t.checkUnobservedLink(link))
	t.checkNodesMaybePassed(slices.Values([]string{link.SourceNode, link.DestNode}))
	t.checkNodesSurelyPassed(link.SourceNode, link.DestNode)
}

// checkUnobservedLink finds a link that may be down unnoticed, because the nodes at both its ends are
// disconnected or silent.
func (t *tracer) checkUnobservedLink(link *fsm.Link) *Finding {
	if dest, ok := t.view.Node(link.DestNode); !ok || dest.Connected() && !dest.Silent {
		return nil
	}
	if source, ok := t.view.Node(link.SourceNode); ok && isCutOffOrSilent(source) {
		return unknownStateFinding(source, "nothing shows whether link %s works: node %s at its other end cannot be asked either", link.ID, link.DestNode)
	}
	return nil
}

func (t *tracer) topologyText(a, b string) string {
	edge := [2]string{min(a, b), max(a, b)}
	if segments := t.segmentsWith(func(s fsm.SegmentInfo) bool { return slices.Contains(s.Edges, edge) }); len(segments) > 0 {
		return fmt.Sprintf("the topology links groups %s and %s in %s", a, b, segmentsText(segments))
	}
	for _, group := range edge {
		if _, known := t.view.Group(group); !known && t.view.ConfigManaged() {
			return fmt.Sprintf("no segment links groups %s and %s; wildcards match only groups that have a node", a, b)
		}
	}
	return fmt.Sprintf("no segment of the topology links groups %s and %s", a, b)
}

// whyLinkAvoided returns why routes avoid the link of two groups that the topology links.
func (t *tracer) whyLinkAvoided(a, b string) string {
	switch link, linked := t.view.LinkBetween(a, b); {
	case linked && link.Exhausted:
		return fmt.Sprintf("every way to make link %s was tried in vain, and it goes on being tried", link.ID)
	case linked && link.Status == fsm.LinkApplied:
		return fmt.Sprintf("a node at an end of link %s is not connected", link.ID)
	case linked:
		return fmt.Sprintf("link %s is not up", link.ID)
	case !push.GroupConnected(t.view, a) || !push.GroupConnected(t.view, b):
		return "one of them has no connected node, so there is no link"
	}
	return "neither of them has a node with an external endpoint, so there is no link"
}

// lastDeletedLink returns the link of two groups that was deleted last, nil if none is
// remembered.
func (t *tracer) lastDeletedLink(a, b string) *fsm.Link {
	var last *fsm.Link
	for link := range t.view.Links() {
		between := linkSubject(link.SourceGroup, link.DestGroup) == linkSubject(a, b)
		if between && !link.Live() && (last == nil || link.SourceRevision > last.SourceRevision) {
			last = link
		}
	}
	return last
}

// explainLinkLosses adds lines about how often a link went down, and why, the latest reason first.
func (t *tracer) explainLinkLosses(losses *slimcppb.LinkLosses) {
	period := "in the last hour"
	if since := time.Unix(0, losses.GetSinceUnixNanos()); t.now.Sub(since) < time.Hour {
		period += ", as far as this replica knows: it has counted since " + t.formatTime(since)
	}
	if losses.GetCount() == 0 {
		t.addDetail("the link was not lost %s", period)
		return
	}
	t.addDetail("the link was lost %s %s", timesText(losses.GetCount()), period)
	var latest []*slimcppb.LinkLoss
	counts := map[string]uint64{}
	for _, loss := range slices.Backward(losses.GetLatest()) {
		if counts[loss.GetReason()]++; counts[loss.GetReason()] == 1 {
			latest = append(latest, loss)
		}
	}
	described := uint64(0)
	for _, loss := range atMost(latest, maxListed) {
		described += counts[loss.GetReason()]
		t.addDetail("lost %s, last at %s: %s", timesText(counts[loss.GetReason()]), t.formatTime(time.Unix(0, loss.GetTimeUnixNanos())), loss.GetReason())
	}
	if described < losses.GetCount() {
		t.addDetail("lost %s more, earlier or for other reasons", timesText(losses.GetCount()-described))
	}
}
