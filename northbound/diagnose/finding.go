package diagnose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Impact is what a finding means for the messages of applications. A higher value is worse.
type Impact = slimcppb.Impact

// The impacts. Messages are at risk if any finding has an impact above None.
const (
	None    = slimcppb.Impact_IMPACT_NONE
	Unknown = slimcppb.Impact_IMPACT_UNKNOWN
	Loss    = slimcppb.Impact_IMPACT_LOSS
)

// Subject is what a finding is about. Its zero value is the whole fleet.
type Subject struct {
	Kind slimcppb.SubjectKind
	// For a link, Name and Peer are its two groups, since a link's id changes. Other subjects have only a Name.
	Name, Peer string
}

func groupSubject(name string) Subject {
	return Subject{Kind: slimcppb.SubjectKind_SUBJECT_KIND_GROUP, Name: name}
}

func nodeSubject(id string) Subject {
	return Subject{Kind: slimcppb.SubjectKind_SUBJECT_KIND_NODE, Name: id}
}

func linkSubject(a, b string) Subject {
	return Subject{Kind: slimcppb.SubjectKind_SUBJECT_KIND_LINK, Name: min(a, b), Peer: max(a, b)}
}

func serviceSubject(service string) Subject {
	return Subject{Kind: slimcppb.SubjectKind_SUBJECT_KIND_SERVICE, Name: service}
}

func nameSubject(name fsm.Name) Subject {
	return Subject{Kind: slimcppb.SubjectKind_SUBJECT_KIND_NAME, Name: name.String()}
}

func (s Subject) proto() *slimcppb.Subject {
	return &slimcppb.Subject{Kind: s.Kind, Name: s.Name, Peer: s.Peer}
}

// Finding is one problem that a check has found.
type Finding struct {
	Reason  slimcppb.Reason
	Subject Subject
	Impact  Impact
	// Cause describes what is wrong, and Remedy what to do. If Remedy is empty, the reason's general
	// remedy applies.
	Cause, Remedy string
	// Details has the problem's history, and other possible causes.
	Details []string
	// Groups are the groups that the finding concerns. If empty, it concerns all groups.
	Groups []string
	// Related are the nodes, links or groups whose problems have caused the finding.
	Related []Subject
	// Blocking is true if the finding keeps the fleet from being converged.
	Blocking bool
	// Routine is true if the finding is about normal work in progress, as in any fleet whose names come and go.
	Routine bool
	// IsOver is true if the cause has ended, and the finding remains for the harm that it did.
	IsOver bool

	// explainedByOther is true if another finding, about a node or a link, explains this finding.
	explainedByOther bool
	// outageSummary is set for a group without a connected node. In Report.Summary it replaces Cause,
	// and stands for the outage's consequences too.
	outageSummary string
	// isHubOutage is true if the finding is about a hub that is down or held down. aboutSpareHub is
	// true for the outage of a hub that no other group needs, and for all findings that follow from
	// that outage.
	isHubOutage, aboutSpareHub bool
	// helpSection, if set, replaces the section of docs/troubleshooting.md that the finding's reason refers to.
	helpSection   string
	siblingFaults *fsm.SiblingFaults
	// stalledHops are the link directions on which the messages of a stall wait.
	stalledHops []hop
	// missingInstances is how many more instances a required service needs.
	missingInstances int
}

// newFinding returns a finding with the default impact and blocking flag of its reason.
func newFinding(reason slimcppb.Reason, subject Subject, cause string, args ...any) *Finding {
	row := reasons[reason]
	return &Finding{Reason: reason, Subject: subject, Impact: row.impact, Blocking: row.blocksConvergence, Cause: fmt.Sprintf(cause, args...)}
}

func nodeFinding(reason slimcppb.Reason, node *fsm.Node, cause string, args ...any) *Finding {
	return newFinding(reason, nodeSubject(node.ID), cause, args...).withGroups(node.Group)
}

func groupFinding(reason slimcppb.Reason, group, cause string, args ...any) *Finding {
	return newFinding(reason, groupSubject(group), cause, args...).withGroups(group)
}

func pairFinding(reason slimcppb.Reason, a, b, cause string, args ...any) *Finding {
	return newFinding(reason, linkSubject(a, b), cause, args...).withGroups(a, b)
}

func linkFinding(reason slimcppb.Reason, link *fsm.Link, cause string, args ...any) *Finding {
	return pairFinding(reason, link.SourceGroup, link.DestGroup, cause, args...)
}

func (f *Finding) withGroups(groups ...string) *Finding {
	f.Groups = groups
	return f
}

func (f *Finding) withImpact(impact Impact) *Finding {
	f.Impact = impact
	return f
}

func (f *Finding) withRemedy(remedy string, args ...any) *Finding {
	f.Remedy = fmt.Sprintf(remedy, args...)
	return f
}

func (f *Finding) withDetail(detail string, args ...any) *Finding {
	f.Details = append(f.Details, fmt.Sprintf(detail, args...))
	return f
}

func (f *Finding) withRelated(subjects ...Subject) *Finding {
	f.Related = append(f.Related, subjects...)
	return f
}

// Text returns the finding as one sentence, for output that does not show its parts separately. It
// returns "" for nil.
func (f *Finding) Text() string {
	if f == nil {
		return ""
	}
	text := f.Cause
	if f.Remedy != "" {
		text += ": " + f.Remedy
	}
	return strings.Join(append([]string{text}, f.Details...), "; ")
}

// Concerns reports whether somebody who asks about a group should see the finding.
func (f *Finding) Concerns(group string) bool {
	return group == "" || len(f.Groups) == 0 || slices.Contains(f.Groups, group)
}

// Proto converts the finding to its API message.
func (f *Finding) Proto() *slimcppb.Finding {
	row := reasons[f.Reason]
	message := &slimcppb.Finding{
		Reason: f.Reason, Subject: f.Subject.proto(), Impact: f.Impact, Groups: f.Groups, Routine: f.Routine,
		Cause: f.Cause, Remedy: cmp.Or(f.Remedy, row.remedy), Details: f.Details, Help: helpPage + "#" + cmp.Or(f.helpSection, row.helpSection, helpOthers),
		SiblingFaults: f.siblingFaults.Proto(),
	}
	for _, subject := range f.Related {
		message.Related = append(message.Related, subject.proto())
	}
	return message
}

// WarningFromProto converts a replica's warning back from its API message, so that its Text is the same as
// on that replica.
func WarningFromProto(message *slimcppb.Finding) *Finding {
	f := &Finding{
		Reason: message.GetReason(), Cause: message.GetCause(),
		Subject: Subject{Kind: message.GetSubject().GetKind(), Name: message.GetSubject().GetName()},
	}
	if message.GetRemedy() != reasons[f.Reason].remedy {
		f.Remedy = message.GetRemedy()
	}
	return f
}

// Findings is a list of findings, none of which is nil.
type Findings []*Finding

// add appends the results of checks, and skips those that are nil.
func (all *Findings) add(results ...*Finding) {
	for _, f := range results {
		if f != nil {
			*all = append(*all, f)
		}
	}
}

// Impact returns the worst impact.
func (all Findings) Impact() Impact {
	worst := None
	for _, f := range all {
		worst = max(worst, f.Impact)
	}
	return worst
}

// Where returns the findings that pass a test.
func (all Findings) Where(passes func(*Finding) bool) Findings {
	return slices.DeleteFunc(slices.Clone(all), func(f *Finding) bool { return !passes(f) })
}

// Texts returns the text of each finding.
func (all Findings) Texts() []string {
	var texts []string
	for _, f := range all {
		texts = append(texts, f.Text())
	}
	return texts
}

// WorstFirst returns the findings sorted by descending impact.
func (all Findings) WorstFirst() Findings {
	return slices.SortedStableFunc(slices.Values(all), func(a, b *Finding) int { return cmp.Compare(b.Impact, a.Impact) })
}
