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

// Link says why two groups are linked, or what is in the way. The losses are those that the replica
// remembers, or nil.
func Link(in Input, a, b string, losses *slimcppb.LinkLosses) *Trace {
	t := newTracer(in)
	way := t.view.Forest([]string{b}).Path(a, b)
	indirect := len(way) > 2 && !t.view.Allowed(a, b)
	if indirect {
		t.passHubs(way)
	} else if way == nil {
		for _, group := range atMost(t.missingBetween(a, b), maxNamed) {
			t.failHub(group)
		}
	}
	t.explainPair(a, b)
	// The verdict is about the link itself, for scripts that wait for one.
	if indirect {
		before := t.failures
		t.explainWay(way)
		if t.failures == before {
			t.Through = way[1 : len(way)-1]
		}
	}
	if _, linked := t.view.LinkBetween(a, b); losses != nil && linked || losses.GetCount() > 0 {
		t.sayLosses(losses)
	}
	return &t.Trace
}

func (t *tracer) explainPair(a, b string) {
	t.mention(t.failedTemplate())
	topology := t.topologyText(a, b)
	t.detail("%s", topology)
	if t.hasDetour(a, b) {
		t.say("routes avoid the link between groups %s and %s: %s", a, b, t.blockedBy(a, b))
	}
	firstConnected, secondConnected := t.passGroup(a), t.passGroup(b)
	if link, linked := t.view.LinkBetween(a, b); linked {
		t.detail("link %s: node %s dials %s, which node %s offers", link.ID, link.SourceNode, push.EndpointURL(link), link.EndpointNode)
		t.Lines = append(t.Lines, t.linkState(link)...)
		t.passLink(link)
		return
	}
	switch {
	case !firstConnected || !secondConnected:
	case t.view.Allowed(a, b):
		_, text := t.pairs.Obstacle(a, b)
		t.detail("%s", cmp.Or(text, "there is no link yet, and nothing that is known stands in its way"))
		t.record(t.unlinked(a, b), Loss)
	default:
		t.record(aboutPair(slimcppb.Reason_REASON_NOT_IN_TOPOLOGY, a, b, "%s", topology), Loss)
	}
	if former := t.formerLink(a, b); former != nil {
		t.detail("link %s from node %s was deleted: %s", former.ID, former.SourceNode, former.StatusMessage)
		if !former.Gone {
			t.say("node %s still holds the deleted link", former.SourceNode)
		}
	}
}

// explainWay follows messages between two groups that the topology joins only through others, such as
// the spokes of a hub.
func (t *tracer) explainWay(way []string) {
	t.say("they need no link of their own: messages go %s", strings.Join(way, " → "))
	for i, to := range way[1:] {
		if link, linked := t.view.LinkBetween(way[i], to); linked {
			t.detail("%s → %s: link %s: %s", way[i], to, link.ID, strings.Join(t.linkState(link), "; "))
			t.passLink(link)
		} else {
			t.detail("%s → %s: %s", way[i], to, t.passUnlinked(way[i], to))
		}
	}
	for _, class := range t.view.NameClasses() {
		if slices.Equal(class.Groups, way[len(way)-1:]) {
			t.fail(t.tooLong("messages", way, class.Records))
		}
	}
}

// passUnlinked records that a message needs a link which does not exist, and returns that in words.
func (t *tracer) passUnlinked(a, b string) string {
	t.record(t.unlinked(min(a, b), max(a, b)), Loss)
	_, text := t.pairs.Obstacle(a, b)
	return "there is no link yet: " + cmp.Or(text, "it will be made")
}

// passLink runs the checks of a live link.
func (t *tracer) passLink(link *fsm.Link) {
	if down := t.linkDown(link); down != nil && link.Status == fsm.LinkApplied {
		t.record(down, Unknown) // Only its end is disputed.
	} else if down != nil {
		t.record(down, Loss)
	}
	t.passEnds(link)
	t.passStalls(link.SourceGroup, link.DestGroup)
	t.passStalls(link.DestGroup, link.SourceGroup)
}

// passEnds runs the checks for what loses messages at the ends of a link.
func (t *tracer) passEnds(link *fsm.Link) {
	t.mention(t.unstable(link))
	t.risk(t.endGone(link))
	t.risk(t.hungDial(link))
	t.risk(t.unwatched(link))
	t.passNodes(slices.Values([]string{link.SourceNode, link.DestNode}))
	t.needNodes(link.SourceNode, link.DestNode)
}

// unwatched finds a link of which neither end could report the loss.
func (t *tracer) unwatched(link *fsm.Link) *Finding {
	if dest, ok := t.view.Node(link.DestNode); !ok || dest.Connected() && !dest.Silent {
		return nil
	}
	if source, ok := t.view.Node(link.SourceNode); ok && isUnheard(source) {
		return unheard(source, "nothing shows whether link %s works: node %s at its other end cannot be asked either", link.ID, link.DestNode)
	}
	return nil
}

func (t *tracer) topologyText(a, b string) string {
	edge := [2]string{min(a, b), max(a, b)}
	if segments := t.segmentsWith(func(s fsm.SegmentInfo) bool { return slices.Contains(s.Edges, edge) }); len(segments) > 0 {
		return fmt.Sprintf("the topology links groups %s and %s in %s", a, b, inSegments(segments))
	}
	for _, group := range edge {
		if _, known := t.view.Group(group); !known && t.view.ConfigManaged() {
			return fmt.Sprintf("no segment links groups %s and %s; wildcards match only groups that have a node", a, b)
		}
	}
	return fmt.Sprintf("no segment of the topology links groups %s and %s", a, b)
}

// blockedBy says why names are led around two groups that the topology links.
func (t *tracer) blockedBy(a, b string) string {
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

// formerLink returns the link of two groups that was deleted last, nil if none is
// remembered.
func (t *tracer) formerLink(a, b string) *fsm.Link {
	var last *fsm.Link
	for link := range t.view.Links() {
		between := ofLink(link.SourceGroup, link.DestGroup) == ofLink(a, b)
		if between && !link.Live() && (last == nil || link.SourceRevision > last.SourceRevision) {
			last = link
		}
	}
	return last
}

// sayLosses says how often a link went down, and why, the latest reason first.
func (t *tracer) sayLosses(losses *slimcppb.LinkLosses) {
	period := "in the last hour"
	if since := time.Unix(0, losses.GetSinceUnixNanos()); t.now.Sub(since) < time.Hour {
		period += ", as far as this replica knows: it has counted since " + t.at(since)
	}
	if losses.GetCount() == 0 {
		t.detail("the link was not lost %s", period)
		return
	}
	t.detail("the link was lost %s %s", times(losses.GetCount()), period)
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
		t.detail("lost %s, last at %s: %s", times(counts[loss.GetReason()]), t.at(time.Unix(0, loss.GetTimeUnixNanos())), loss.GetReason())
	}
	if told < losses.GetCount() {
		t.detail("lost %s more, earlier or for other reasons", times(losses.GetCount()-told))
	}
}
