package diagnose

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// maxTraceFindings bounds the findings of a trace.
const maxTraceFindings = 100

// Trace describes the path that messages take, or what blocks them.
type Trace struct {
	// Findings are in path order. Each has its impact on the traced messages: a pending route is
	// routine for the fleet, but a loss for a message that needs it now.
	Findings Findings
	// Lines is the explanation, one fact per line. Outline is the short form: it leaves out the lines
	// of findings and details such as a link's history.
	Lines, Outline []string
	// Path is the first traced path that fails, or else the first path.
	Path *slimcppb.Way
	// TransitGroups are the groups through which two groups without a link of their own reach each other.
	TransitGroups []string
	// SiblingHops are the message's steps between nodes of one group. The state does not record whether
	// those nodes are connected as peers.
	SiblingHops []SiblingHop
}

// Works reports whether the messages are known to arrive.
func (t *Trace) Works() bool { return t.Findings.Impact() == None }

// Reason returns the reason of the first finding that has an impact.
func (t *Trace) Reason() slimcppb.Reason {
	for _, f := range t.Findings {
		if f.Impact > None {
			return f.Reason
		}
	}
	return slimcppb.Reason_REASON_UNSPECIFIED
}

// tracer builds a Trace.
type tracer struct {
	*checker
	Trace
	// reportedCauses has the causes of the findings that are already in Lines, since a path may pass a
	// fault several times.
	reportedCauses map[string]bool
	// failureCount counts the findings with an impact that were recorded, including repeats.
	failureCount int
	pathCache    map[pathsKey]namePaths
	segments     []fsm.SegmentInfo
}

func newTracer(in Input) *tracer {
	return &tracer{checker: newChecker(in), reportedCauses: map[string]bool{}, pathCache: map[pathsKey]namePaths{}, segments: in.View.Segments()}
}

// scratchTracer returns an empty tracer that shares t's caches, to try out a trace without adding to t.
func (t *tracer) scratchTracer() *tracer {
	return &tracer{checker: t.checker, reportedCauses: map[string]bool{}, pathCache: t.pathCache, segments: t.segments}
}

// addLine adds a fact about the path to both Lines and Outline.
func (t *tracer) addLine(text string, args ...any) {
	line := fmt.Sprintf(text, args...)
	t.Lines, t.Outline = append(t.Lines, line), append(t.Outline, line)
}

// addDetail adds a fact to Lines only, since it is not needed to understand a finding.
func (t *tracer) addDetail(text string, args ...any) {
	t.Lines = append(t.Lines, fmt.Sprintf(text, args...))
}

// addInfoFinding adds a finding to the trace without impact, since it may not affect the traced
// messages. Like addLossFinding and addRiskFinding, it ignores nil.
func (t *tracer) addInfoFinding(f *Finding) {
	if f != nil {
		t.addFindingLine(f)
		t.recordFinding(f, None)
	}
}

// addLossFinding adds to the trace a finding that loses the traced messages.
func (t *tracer) addLossFinding(f *Finding) {
	if f != nil {
		t.addFindingLine(f)
		t.recordFinding(f, Loss)
	}
}

// addRiskFinding adds a finding to the trace with the impact that it has in status.
func (t *tracer) addRiskFinding(f *Finding) {
	if f != nil {
		t.addFindingLine(f)
		t.recordFinding(f, f.Impact)
	}
}

func (t *tracer) addFindingLine(f *Finding) {
	if !t.reportedCauses[f.Cause] {
		t.reportedCauses[f.Cause] = true
		t.addDetail("%s", f.Text())
	}
}

// recordFinding adds a finding with the given impact to Findings, but no text to Lines. If Findings has
// the same cause with a lower impact, that entry is removed first.
func (t *tracer) recordFinding(f *Finding, impact Impact) {
	if impact > None {
		t.failureCount++
	}
	if at := slices.IndexFunc(t.Findings, func(known *Finding) bool { return known.Cause == f.Cause }); at >= 0 {
		if t.Findings[at].Impact >= impact {
			return
		}
		t.Findings = slices.Delete(t.Findings, at, at+1)
	}
	if len(t.Findings) == maxTraceFindings {
		if impact <= t.Findings.Impact() {
			return
		}
		t.Findings = t.Findings[:maxTraceFindings-1] // make room for a worse finding, so that the bound does not change the verdict
	}
	t.Findings.add(f.withImpact(impact))
}

// traceGroup adds to the trace what keeps a group from having links, and reports whether the group has
// a connected node.
func (t *tracer) traceGroup(group string) bool {
	record, known := t.view.Group(group)
	if !known {
		hint := cmp.Or(EvictionHint(t.view, group), t.obstacles.caseHint(group), t.spellingHint(group))
		t.addLossFinding(groupFinding(slimcppb.Reason_REASON_GROUP_DISCONNECTED, group, "group %s has no node%s", group, hint).
			withRemedy(`check the name with "slim-cp group list"; if it is right, run "slim-cp sidecar status" at the site`))
		t.addFirstFewFindings(t.checkLimits(fsm.LimitGroups), "more limits that are reached")
		return false
	}
	if record.Connected == 0 {
		t.addRiskFinding(cmp.Or(t.checkOutage(record), groupFinding(slimcppb.Reason_REASON_GROUP_DISCONNECTED, group, "group %s has no connected node", group)))
	}
	t.reportAbsentNodes(t.view.Members(group))
	t.addFirstFewFindings(t.checkNodes(t.view.Members(group), checkMalformedEndpoint), "more nodes with an external endpoint that nobody can dial")
	return record.Connected > 0
}

// spellingHint returns a "did you mean" suggestion for a group that neither the topology nor a secret
// names, or "".
func (t *tracer) spellingHint(group string) string {
	if hint := GroupHint(t.view, group); hint != "" && !IsGroupConfigured(t.view, group) {
		return ": not found" + hint
	}
	return ""
}

func (t *tracer) reportAbsentNodes(ids iter.Seq[string]) {
	t.addFirstFewFindings(t.checkNodes(ids, t.checkNodeUnavailable), "more nodes that are not connected or do not answer")
}

// addFirstFewFindings adds to the trace, without impact, the first maxListed findings that it does not
// have yet. It then adds a line with the text in more and the number of the rest.
func (t *tracer) addFirstFewFindings(all Findings, more string) {
	all = all.Where(func(f *Finding) bool { return !t.reportedCauses[f.Cause] })
	for _, f := range atMost(all, maxListed) {
		t.addInfoFinding(f)
	}
	if len(all) > maxListed {
		t.addLine("%s: %d", more, len(all)-maxListed)
	}
	for _, f := range all {
		t.reportedCauses[f.Cause] = true
	}
}

// checkNodesMaybePassed checks the nodes that a message may pass for stale routes and duplicate ids.
func (t *tracer) checkNodesMaybePassed(ids iter.Seq[string]) {
	for _, f := range t.checkNodes(ids, t.checkStaleRoutes) {
		t.addRiskFinding(f)
	}
	for _, f := range t.checkNodes(ids, t.checkDuplicateID) {
		t.addInfoFinding(f)
	}
}

// checkNodesSurelyPassed checks the nodes that a message must pass for duplicate ids. If two processes
// share such an id, it is unknown which of them gets the message.
func (t *tracer) checkNodesSurelyPassed(ids ...string) {
	for _, f := range t.checkNodes(slices.Values(ids), t.checkDuplicateID) {
		t.addRiskFinding(f.withImpact(min(f.Impact, Unknown)))
	}
}

func (c *checker) checkNodes(ids iter.Seq[string], check func(*fsm.Node) *Finding) (all Findings) {
	for id := range ids {
		if node, ok := c.view.Node(id); ok {
			all.add(check(node))
		}
	}
	return all
}

// unknownStateFinding returns a finding about a node that cannot be queried. The parameter unknown is a
// format string that describes what is not known as a result.
func unknownStateFinding(node *fsm.Node, unknown string, args ...any) *Finding {
	reason, state := slimcppb.Reason_REASON_NODE_DISCONNECTED, "is not connected"
	if IsOnlyCutOff(node) {
		state = "is cut off"
	} else if node.Connected() {
		reason, state = slimcppb.Reason_REASON_NODE_SILENT, "does not answer"
	}
	return nodeFinding(reason, node, "node %s %s, so %s", node.ID, state, fmt.Sprintf(unknown, args...))
}

// segmentsWith returns the names of the segments that pass a test.
func (t *tracer) segmentsWith(passes func(fsm.SegmentInfo) bool) (names []string) {
	for _, segment := range t.segments {
		if passes(segment) {
			names = append(names, segment.Name)
		}
	}
	return names
}
