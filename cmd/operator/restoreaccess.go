package operator

import (
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/fleetdoc"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// accessWarnings returns warnings about how a restore changes the guard, the rules for names and the
// segments. The client makes the comparison, since a dry run sends no file. If the comparison fails,
// that is a warning too, and does not prevent the restore.
func (t *commandTree) accessWarnings(command *cobra.Command, file checkedSnapshot) (warnings []string) {
	const remedy = `if you need later ones, apply your fleet's file afterwards with "slim-cp topology apply"`
	saved := fsm.New()
	running, err := fetch(t, command, "read the fleet configuration", &slimcppb.GetFleetConfigRequest{}, client.GetFleetConfig)
	if err == nil {
		err = saved.Restore(file.reader())
	}
	switch {
	case status.Code(err) == codes.Unimplemented: // A replica of 0.1.0 has neither rules nor a guard.
		return nil
	case err != nil:
		return []string{"the guard, the rules and the segments may differ from the snapshot's (" + oneLine(err.Error()) + "); " + remedy}
	}
	for _, change := range fleetdoc.AccessChanges(running, fleetdoc.Show(saved.View())) {
		warnings = append(warnings, "the restore changes "+change)
	}
	if len(warnings) > 0 {
		warnings = append(warnings, "the restore puts back the snapshot's settings; "+remedy)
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
