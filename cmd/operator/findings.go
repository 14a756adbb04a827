package operator

import (
	"cmp"
	"fmt"
	"slices"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// briefFindings is how many findings about one way or one node are shown without --verbose.
const briefFindings = 5

// findingStyle writes findings for people: a line for what is wrong, one for what to do, and the
// command that prints their help. Neighbours with the same remedy or help share that line.
type findingStyle struct {
	warning bool // The findings block nothing.
	details bool
}

func (s findingStyle) lines(findings []*slimcppb.Finding) (lines []string) {
	for i, finding := range findings {
		lines = append(lines, s.headline(finding))
		if s.details {
			lines = append(lines, mapped(finding.GetDetails(), func(detail string) string { return "  - " + detail })...)
		}
		var next *slimcppb.Finding
		if i+1 < len(findings) && !findings[i+1].GetRoutine() {
			next = findings[i+1]
		}
		if finding.GetRoutine() {
			continue
		}
		if finding.GetRemedy() != next.GetRemedy() {
			lines = append(lines, "  fix: "+finding.GetRemedy())
		}
		if finding.GetHelp() != next.GetHelp() {
			lines = append(lines, "  see: "+helpText(finding.GetHelp()))
		}
	}
	return lines
}

func (s findingStyle) headline(finding *slimcppb.Finding) string {
	line := finding.GetCause()
	if code := reasonText(finding.GetReason()); code != "" {
		line += " [" + code + "]"
	}
	switch {
	case finding.GetImpact() == slimcppb.Impact_IMPACT_LOSS:
		return "loss: " + line
	case finding.GetImpact() == slimcppb.Impact_IMPACT_UNKNOWN:
		return "at risk: " + line
	case finding.GetReason() == slimcppb.Reason_REASON_SINGLE_POINT_OF_FAILURE:
		return "note: " + line
	case s.warning:
		return "warning: " + line
	}
	return line
}

// findingLines lists the findings about one way or one node, the worst first.
func (t *tree) findingLines(findings []*slimcppb.Finding) []string {
	findings = slices.SortedStableFunc(slices.Values(findings), func(a, b *slimcppb.Finding) int {
		return cmp.Compare(b.GetImpact(), a.GetImpact())
	})
	style := findingStyle{warning: true, details: t.showsAll()}
	if more := len(findings) - briefFindings; more > 0 && !t.showsAll() {
		return append(style.lines(findings[:briefFindings]), fmt.Sprintf("and %d more; --verbose lists them all", more))
	}
	return style.lines(findings)
}

// traceLines lists why messages do not arrive: the findings, and then the outline of the way or all its
// steps. An older replica sends only the steps.
func (t *tree) traceLines(findings []*slimcppb.Finding, outline, steps []string) []string {
	switch {
	case len(findings) == 0:
		return steps
	case t.showsAll():
		return slices.Concat(t.findingLines(findings), []string{"step by step:"}, steps)
	}
	return append(t.findingLines(findings), outline...)
}
