package cli

import (
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/cmd/cli/output"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// maxFindingLines limits the findings that "status" prints, so that with a heading, a hint and an error
// its output fits in 29 lines.
const maxFindingLines = 26

// causeLines lists the findings of each cause while they fit into maxFindingLines, and summarises each
// remaining cause in one line. The worst causes come first, so their remedies get the available lines
// first. If all is true, there is no limit on lines.
func causeLines(causes []*slimcppb.Cause, all bool) (lines []string) {
	freeLines, summarised := maxFindingLines-len(causes), false
	for _, cause := range slices.SortedStableFunc(slices.Values(causes), compareCauses) {
		findings, count := cause.GetFindings(), int(cause.GetCount())
		style := findingStyle{asWarnings: cause.GetWarning(), showDetails: all}
		own := style.lines(findings)
		switch left := count - len(findings); {
		case all && left > 0:
			more := fmt.Sprintf("and %d more; --%s narrows the list", left, groupFlag)
			own = append(own, style.headline(&slimcppb.Finding{Reason: cause.GetReason(), Cause: more}))
		case all, len(findings) == 0:
		case left > 0 || len(own)-1 > freeLines:
			first := proto.CloneOf(findings[0])
			if count > 1 {
				first.Cause = fmt.Sprintf("%d like this: %s", count, first.GetCause())
			}
			own, summarised = style.lines([]*slimcppb.Finding{first}), true
			own = own[:min(len(own), max(freeLines, 0)+1)]
		}
		freeLines -= len(own) - 1
		lines = append(lines, own...)
	}
	if summarised {
		lines = append(lines, "--verbose lists them all; --"+groupFlag+" NAME lists those of one group")
	}
	return lines
}

func compareCauses(a, b *slimcppb.Cause) int {
	switch {
	case a.GetImpact() != b.GetImpact():
		return cmp.Compare(b.GetImpact(), a.GetImpact())
	case a.GetWarning() == b.GetWarning():
		return 0
	case a.GetWarning():
		return 1
	}
	return -1
}

// reasonText returns the code of a finding's reason, such as NODE_GONE, or "" if the reason is unspecified.
func reasonText(reason slimcppb.Reason) string {
	if reason == slimcppb.Reason_REASON_UNSPECIFIED {
		return ""
	}
	return output.EnumText(reason)
}
