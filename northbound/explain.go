package northbound

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/nearest"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// maxNamed bounds how many of something a line names; of the others it gives the
// number.
const maxNamed = 5

// explainer puts what a view holds into words, one fact a line.
type explainer struct {
	view  *fsm.View
	now   time.Time
	lines []string
	// findings are what Convergence counts; reason is that of an explanation.
	findings []finding
	reason   slimcppb.Reason
	atRisk   bool // Some finding is one of the risks.
	way      *slimcppb.Way
	// reported are the nodes whose trouble was said; looked up only.
	reported map[string]bool
}

func (s *Service) explainer(view *fsm.View) *explainer {
	return &explainer{view: view, now: s.now(), reported: map[string]bool{}}
}

func (e *explainer) say(text string, args ...any) {
	e.lines = append(e.lines, fmt.Sprintf(text, args...))
}

// sayFailure says what is in the way, and gives the explanation its reason.
func (e *explainer) sayFailure(reason slimcppb.Reason, text string, args ...any) {
	e.fail(reason)
	e.say(text, args...)
}

func (e *explainer) explanation(works bool) *slimcppb.Explanation {
	explanation := &slimcppb.Explanation{Works: works, Lines: e.lines, Index: e.view.Index(), Way: e.way}
	if !works {
		explanation.Reason = e.reason.Enum()
	}
	return explanation
}

// at says when something was, in absolute time and as its age by this replica's
// clock.
func (e *explainer) at(t time.Time) string {
	if t.IsZero() {
		return "an unknown time"
	}
	age := max(e.now.Sub(t), 0).Round(time.Second)
	return fmt.Sprintf("%s (%v ago)", t.UTC().Format(time.RFC3339), age)
}

// sayGroup says what keeps a group from having links, if anything does, and
// reports whether it has a connected node.
func (e *explainer) sayGroup(group string) bool {
	record, known := e.view.Group(group)
	if !known {
		e.sayFailure(slimcppb.Reason_REASON_GROUP_DISCONNECTED, "group %s has no node%s", group, cmp.Or(evictionHint(e.view, group), newPairs(e.view).hint(group), e.misspelt(group)))
		e.lines = append(e.lines, e.limitLines(fsm.LimitGroups)...)
		return false
	}
	if record.Connected == 0 {
		e.sayFailure(slimcppb.Reason_REASON_GROUP_DISCONNECTED, "group %s has no connected node", group)
	}
	e.sayTroubles(e.view.Members(group))
	e.sayOfNodes(e.view.Members(group), "more nodes with an external endpoint that nobody can dial", undialable)
	return record.Connected > 0
}

// evictionHint is what to add about a group that has no node because it is evicted.
func evictionHint(view *fsm.View, group string) string {
	switch eviction, evicted := view.Eviction(group, ""); {
	case !evicted:
		return ""
	case eviction.UntilSecret:
		return ": it is evicted until it gets a secret"
	}
	return `: it is evicted until "slim-cp group allow"`
}

// misspelt is what to add about a group that nothing names.
func (e *explainer) misspelt(group string) string {
	if hint := nearest.Hint(group, groupNames(e.view)); hint != "" && !namedGroup(e.view, group) {
		return ": not found" + hint
	}
	return ""
}

// sayTroubles says of some nodes why they do no work now, once of each.
func (e *explainer) sayTroubles(ids iter.Seq[string]) {
	e.sayOfNodes(ids, "more nodes that are not connected or do not answer", func(node *fsm.Node) string {
		if e.reported[node.ID] {
			return ""
		}
		e.reported[node.ID] = true
		return e.nodeTrouble(node)
	})
}

// sayOfNodes names the problems of the first few nodes that have one, and counts the others.
func (e *explainer) sayOfNodes(ids iter.Seq[string], more string, problem func(*fsm.Node) string) {
	var lines []string
	for id := range ids {
		if node, ok := e.view.Node(id); ok {
			lines = append(lines, problem(node))
		}
	}
	lines = slices.DeleteFunc(lines, func(line string) bool { return line == "" })
	e.lines = append(e.lines, atMost(lines, maxNamed)...)
	if len(lines) > maxNamed {
		e.say("%s: %d", more, len(lines)-maxNamed)
	}
}

// undialable says which external endpoint of a node nobody can dial, empty if there is
// none.
func undialable(node *fsm.Node) string {
	for _, detail := range node.Details {
		if detail.Malformed {
			return fmt.Sprintf("nobody can dial the external endpoint %q of node %s: accepted is HOST:PORT",
				shown(detail.ExternalEndpoint), node.ID)
		}
	}
	return ""
}

// nodeTrouble says why a node does no work now, empty if it does.
func (e *explainer) nodeTrouble(node *fsm.Node) string {
	switch {
	case node.State == fsm.NodeLeaving:
		return fmt.Sprintf("node %s is leaving: it deregistered or was evicted", node.ID)
	case node.State == fsm.NodeDeparted:
		return fmt.Sprintf("node %s has departed: it has not been connected since %s", node.ID, e.at(node.LastSession.At))
	case node.Held() && !node.Connected():
		return fmt.Sprintf("node %s has been cut off since %s: %s", node.ID, e.at(node.LastSession.At), e.fateOfHeld(node))
	case !node.Connected():
		return fmt.Sprintf("node %s has not been connected since %s: %s",
			node.ID, e.at(node.LastSession.At), lossReason(node.LastSession.Reason))
	case node.Silent:
		return fmt.Sprintf("node %s is connected but does not answer: it gets no new links", node.ID)
	}
	return ""
}

// fateOfHeld says what is known of a node that is cut off. A sidecar that was killed looks the same
// until a link is reported down.
func (e *explainer) fateOfHeld(node *fsm.Node) string {
	for link := range e.view.LinksOf(node.ID) {
		if link.Live() && link.Status != fsm.LinkApplied {
			return "a link is down, so the node or its sidecar may have stopped"
		}
	}
	return "if its sidecar still keeps its links, running applications go on, but it gets no new routes"
}

func lossReason(reason slimcppb.LossReason) string {
	switch reason {
	case slimcppb.LossReason_LOSS_REASON_ENDED:
		return "its stream ended"
	case slimcppb.LossReason_LOSS_REASON_UNREACHABLE:
		return "the replica that held its stream cannot be reached"
	case slimcppb.LossReason_LOSS_REASON_DRAINING:
		return "the replica that held its stream was shutting down"
	}
	return "for an unknown reason"
}

// segmentsWith returns the names of the segments that are wanted.
func (e *explainer) segmentsWith(wanted func(fsm.SegmentInfo) bool) []string {
	var names []string
	for _, segment := range e.view.Segments() {
		if wanted(segment) {
			names = append(names, segment.Name)
		}
	}
	return names
}

// some joins words for people: at most maxNamed of them.
func some(words []string) string {
	if len(words) <= maxNamed {
		return strings.Join(words, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(words[:maxNamed], ", "), len(words)-maxNamed)
}

// inSegments says in which segments something is.
func inSegments(names []string) string {
	if len(names) == 1 {
		return "segment " + names[0]
	}
	return "segments " + some(names)
}
