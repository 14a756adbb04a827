package diagnose

import (
	"cmp"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// SidecarVersion is one word, so that it can be a cell. It is empty for a node without a sidecar.
func SidecarVersion(held bool, report *slimcppb.SidecarReport) string {
	switch {
	case report != nil:
		return cmp.Or(report.GetVersion(), "<=0.4.0")
	case held:
		return "unknown"
	}
	return ""
}
