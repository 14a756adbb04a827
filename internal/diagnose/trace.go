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

// Trace says how messages go, or what is in their way.
type Trace struct {
	// Findings are in the order of the way. Their impact is that on these messages: a route that is pending
	// is routine for the fleet, and a loss for the message that needs it now.
	Findings Findings
	// Lines have one fact each. Outline has those that are neither findings nor history.
	Lines, Outline []string
	// Way is the first path that fails, or else the first.
	Way *slimcppb.Way
	// Through are the groups by which two groups without a link of their own reach each other.
	Through []string
	// Handovers are the steps between siblings. The state does not know whether they are peers.
	Handovers []Handover
}

// Works reports whether the messages are known to arrive.
func (t *Trace) Works() bool { return t.Findings.Impact() == None }

// Reason returns that of the first thing in the way.
func (t *Trace) Reason() slimcppb.Reason {
	for _, f := range t.Findings {
		if f.Impact > None {
			return f.Reason
		}
	}
	return slimcppb.Reason_REASON_UNSPECIFIED
}

// tracer writes a trace.
type tracer struct {
	*checker
	Trace
	// told has the causes of the findings that Lines has, since a way may pass a fault several times.
	told map[string]bool
	// failures counts each time that a fault was passed.
	failures int
	paths    map[pathsKey]paths
	segments []fsm.SegmentInfo
}

func newTracer(in Input) *tracer {
	return &tracer{checker: newChecker(in), told: map[string]bool{}, paths: map[pathsKey]paths{}, segments: in.View.Segments()}
}

// scratch returns a tracer whose trace is thrown away.
func (t *tracer) scratch() *tracer {
	return &tracer{checker: t.checker, told: map[string]bool{}, paths: t.paths, segments: t.segments}
}

// say adds a fact about the way.
func (t *tracer) say(text string, args ...any) {
	line := fmt.Sprintf(text, args...)
	t.Lines, t.Outline = append(t.Lines, line), append(t.Outline, line)
}

// detail adds a fact that is not needed to understand a finding.
func (t *tracer) detail(text string, args ...any) {
	t.Lines = append(t.Lines, fmt.Sprintf(text, args...))
}

// mention tells a finding that need not concern these messages. Like fail and risk, it ignores nil.
func (t *tracer) mention(f *Finding) {
	if f != nil {
		t.tell(f)
		t.record(f, None)
	}
}

// fail tells a finding that loses these messages.
func (t *tracer) fail(f *Finding) {
	if f != nil {
		t.tell(f)
		t.record(f, Loss)
	}
}

// risk tells a finding with the impact that it has in status.
func (t *tracer) risk(f *Finding) {
	if f != nil {
		t.tell(f)
		t.record(f, f.Impact)
	}
}

func (t *tracer) tell(f *Finding) {
	if !t.told[f.Cause] {
		t.told[f.Cause] = true
		t.detail("%s", f.Text())
	}
}

// record adds a finding without a line. One that was only mentioned so far moves to the end.
func (t *tracer) record(f *Finding, impact Impact) {
	if impact > None {
		t.failures++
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
		t.Findings = t.Findings[:maxTraceFindings-1] // The bound must not change the verdict.
	}
	t.Findings.add(f.withImpact(impact))
}

// passGroup says what keeps a group from having links, and reports whether it has a connected node.
func (t *tracer) passGroup(group string) bool {
	record, known := t.view.Group(group)
	if !known {
		hint := cmp.Or(EvictionHint(t.view, group), t.pairs.hint(group), t.misspelt(group))
		t.fail(aboutGroup(slimcppb.Reason_REASON_GROUP_DISCONNECTED, group, "group %s has no node%s", group, hint))
		t.mentionSome(t.limits(fsm.LimitGroups), "more limits that are reached")
		return false
	}
	if record.Connected == 0 {
		t.risk(cmp.Or(t.outage(record), aboutGroup(slimcppb.Reason_REASON_GROUP_DISCONNECTED, group, "group %s has no connected node", group)))
	}
	t.mentionAbsent(t.view.Members(group))
	t.mentionSome(t.ofNodes(t.view.Members(group), undialable), "more nodes with an external endpoint that nobody can dial")
	return record.Connected > 0
}

// misspelt is what to add about a group that nothing names.
func (t *tracer) misspelt(group string) string {
	if hint := GroupHint(t.view, group); hint != "" && !NamedGroup(t.view, group) {
		return ": not found" + hint
	}
	return ""
}

func (t *tracer) mentionAbsent(ids iter.Seq[string]) {
	t.mentionSome(t.ofNodes(ids, t.absence), "more nodes that are not connected or do not answer")
}

// mentionSome tells the first few findings that are new, and counts the others.
func (t *tracer) mentionSome(all Findings, more string) {
	all = all.Where(func(f *Finding) bool { return !t.told[f.Cause] })
	for _, f := range atMost(all, maxNamed) {
		t.mention(f)
	}
	if len(all) > maxNamed {
		t.say("%s: %d", more, len(all)-maxNamed)
	}
	for _, f := range all {
		t.told[f.Cause] = true
	}
}

// passNodes runs the checks of the nodes that a message may pass.
func (t *tracer) passNodes(ids iter.Seq[string]) {
	for _, f := range t.ofNodes(ids, t.staleRoutes) {
		t.risk(f)
	}
	for _, f := range t.ofNodes(ids, t.duplicate) {
		t.mention(f)
	}
}

// needNodes checks the nodes that a message must pass. If two processes have such an id, nothing shows
// which of them it gets to.
func (t *tracer) needNodes(ids ...string) {
	for _, f := range t.ofNodes(slices.Values(ids), t.duplicate) {
		t.risk(f.withImpact(min(f.Impact, Unknown)))
	}
}

func (c *checker) ofNodes(ids iter.Seq[string], check func(*fsm.Node) *Finding) (all Findings) {
	for id := range ids {
		if node, ok := c.view.Node(id); ok {
			all.add(check(node))
		}
	}
	return all
}

// unheard returns a finding about a node that cannot be asked, and what is not known because of that.
func unheard(node *fsm.Node, unknown string, args ...any) *Finding {
	reason, state := slimcppb.Reason_REASON_NODE_DISCONNECTED, "is not connected"
	if IsCutOff(node) {
		state = "is cut off"
	} else if node.Connected() {
		reason, state = slimcppb.Reason_REASON_NODE_SILENT, "does not answer"
	}
	return aboutNode(reason, node, "node %s %s, so %s", node.ID, state, fmt.Sprintf(unknown, args...))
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
