package diagnose

import slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"

// SidecarVersion returns the version of a node's sidecar as one word, for a table cell. It returns ""
// for a node without a sidecar.
func SidecarVersion(hasSidecar bool, report *slimcppb.SidecarReport) string {
	switch {
	case report.GetVersion() != "":
		return report.GetVersion()
	case hasSidecar || report != nil:
		return "unknown"
	}
	return ""
}
