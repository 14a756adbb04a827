package operator

import (
	"fmt"

	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// maxFindingLines leaves room in 29 lines of status for a heading, a hint and an error.
const maxFindingLines = 26

// causesOf returns the causes of an answer. An older replica sends only lines.
func (t *tree) causesOf(answer *slimcppb.ConvergenceResponse) []*slimcppb.Cause {
	if len(answer.GetCauses()) > 0 || t.group != "" {
		return answer.GetCauses()
	}
	return keep([]*slimcppb.Cause{
		{Count: uint64(len(answer.GetLines())), Messages: answer.GetLines()},
		{Count: uint64(len(answer.GetWarnings())), Messages: answer.GetWarnings(), Warning: true},
	}, func(cause *slimcppb.Cause) bool { return cause.GetCount() > 0 })
}

// causeLines lists the findings of each cause while there is room, and gives each other
// cause one line. Problems come before warnings.
func causeLines(causes []*slimcppb.Cause, all bool) []string {
	byWarning := map[bool][]string{}
	spare, summarised := maxFindingLines-len(causes), false
	for _, cause := range causes {
		prefix, suffix := "", ""
		if cause.GetWarning() {
			prefix = "warning: "
		}
		if code := reasonText(cause.GetReason()); code != "" {
			suffix = " [" + code + "]"
		}
		lines := mapped(cause.GetMessages(), func(message string) string { return prefix + message + suffix })
		switch left := int(cause.GetCount()) - len(lines); {
		case all && left > 0:
			lines = append(lines, fmt.Sprintf("%sand %d more; --%s narrows the list%s", prefix, left, groupFlag, suffix))
		case all, len(lines) == 0:
		case left == 0 && len(lines)-1 <= spare:
			spare -= len(lines) - 1
		default:
			line := fmt.Sprintf("%s%d like this: %s%s", prefix, cause.GetCount(), cause.GetMessages()[0], suffix)
			lines, summarised = []string{line}, true
		}
		byWarning[cause.GetWarning()] = append(byWarning[cause.GetWarning()], lines...)
	}
	lines := append(byWarning[false], byWarning[true]...)
	if summarised {
		lines = append(lines, "--verbose lists them all; --"+groupFlag+" NAME lists those of one group")
	}
	return lines
}

// reasonText is the code of a reason, "" if there is none.
func reasonText(reason slimcppb.Reason) string {
	if reason == slimcppb.Reason_REASON_UNSPECIFIED {
		return ""
	}
	return enumText(reason)
}
