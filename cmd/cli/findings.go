package cli

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// briefFindings is how many findings about one path or one node are shown without --verbose.
const briefFindings = 5

// findingStyle formats findings for people: a line for the cause, a line for the remedy, and a line
// with the command that prints the help. Consecutive findings with the same remedy or help share that
// line.
type findingStyle struct {
	asWarnings  bool // true to print the findings as warnings, which block nothing
	showDetails bool
}

func (s findingStyle) lines(findings []*slimcppb.Finding) (lines []string) {
	for i, finding := range findings {
		lines = append(lines, s.headline(finding))
		if s.showDetails {
			lines = append(lines, xslices.Map(finding.GetDetails(), func(detail string) string { return "  - " + detail })...)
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
			lines = append(lines, "  see: "+troubleshootCommandFor(finding.GetHelp()))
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
	case finding.GetReason() == slimcppb.Reason_REASON_SINGLE_POINT_OF_FAILURE, finding.GetReason() == slimcppb.Reason_REASON_REPLICA_FAILED:
		return "note: " + line
	case s.asWarnings:
		return "warning: " + line
	}
	return line
}

// findingLines formats the findings about one path or one node, the worst first.
func findingLines(findings []*slimcppb.Finding, verbose bool) []string {
	findings = slices.SortedStableFunc(slices.Values(findings), func(a, b *slimcppb.Finding) int {
		return cmp.Compare(b.GetImpact(), a.GetImpact())
	})
	style := findingStyle{asWarnings: true, showDetails: verbose}
	if more := len(findings) - briefFindings; more > 0 && !verbose {
		return append(style.lines(findings[:briefFindings]), fmt.Sprintf("and %d more; --verbose lists them all", more))
	}
	return style.lines(findings)
}

// traceLines explains why messages do not arrive. It lists the findings, followed by the outline of the
// path or, in verbose output, all its steps.
func traceLines(findings []*slimcppb.Finding, outline, steps []string, verbose bool) []string {
	switch {
	case len(findings) == 0:
		return steps
	case verbose:
		return slices.Concat(findingLines(findings, verbose), []string{"step by step:"}, steps)
	}
	return append(findingLines(findings, verbose), outline...)
}
