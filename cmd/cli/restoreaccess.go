package cli

import (
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/northbound/fleetdoc"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const accessRemedy = `if you need later ones, apply your fleet's file afterwards with "slim-cp topology apply"`

// accessWarnings returns warnings about how a restore changes the guard, the rules for names and the segments.
// running is nil if the cluster has not told its fleet configuration.
func accessWarnings(running *slimcppb.GetFleetConfigResponse, file checkedSnapshot) (warnings []string) {
	saved := fsm.New()
	if running == nil || saved.Restore(file.reader()) != nil {
		return []string{"the guard, the rules and the segments may differ from the snapshot's; " + accessRemedy}
	}
	for _, change := range fleetdoc.AccessChanges(running, fleetdoc.Show(saved.View())) {
		warnings = append(warnings, "the restore changes "+change)
	}
	if len(warnings) > 0 {
		warnings = append(warnings, "the restore puts back the snapshot's settings; "+accessRemedy)
	}
	return warnings
}

// withWarnings appends lines to the Warning field of a snapshot's description, so that JSON output includes them.
func withWarnings(info *slimcppb.SnapshotInfo, more []string) *slimcppb.SnapshotInfo {
	if info != nil && len(more) > 0 {
		info.Warning = new(strings.TrimSpace(info.GetWarning() + "\n" + strings.Join(more, "\n")))
	}
	return info
}
