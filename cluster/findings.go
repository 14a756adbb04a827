package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
	"github.com/slim-cp/slim-cp/cluster/internal/health"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Finding is something that an operator should know about a replica or the cluster.
type Finding = health.Finding

// FindingsOf returns a finding of one reason for each cause that is not "".
func FindingsOf(reason slimcppb.Reason, causes ...string) []Finding {
	return health.FindingsOf(reason, causes...)
}

// Findings returns this replica's warnings about its disk, its files and a restore that it leads. The other
// members learn them from its description.
func (r *Replica) Findings() []Finding {
	findings := FindingsOf(slimcppb.Reason_REASON_DISK_SLOW, r.dir.Log.Disk.Times.SlowNote())
	if damage := r.dir.SnapshotDamage(); damage != nil {
		findings = append(findings, Finding{
			Reason: slimcppb.Reason_REASON_SNAPSHOT_DAMAGED,
			Cause:  "it has not replaced a damaged snapshot yet, and may be unable to restart or to feed another replica: " + damage.Error(),
		})
	}
	if mended := r.scrubber.lastMended.Load(); mended != nil {
		findings = append(findings, Finding{
			Reason: slimcppb.Reason_REASON_LOG_MENDED,
			Cause:  fmt.Sprintf("it has mended its log (%v)", mended.Err), Remedy: "check its disk, then restart it",
		})
	}
	if r.repairWatch != nil {
		findings = append(findings, FindingsOf(slimcppb.Reason_REASON_REPAIR_BLOCKED, r.repairWatch.describeObstacle())...)
	}
	if repairs := r.dir.Repairs(); len(repairs) > 0 {
		findings = append(findings, repairFinding(repairs))
	}
	if begun := r.restoreBegunAt.Load(); begun != nil {
		findings = append(findings, Finding{
			Reason: slimcppb.Reason_REASON_RESTORE_RUNNING,
			Cause:  fmt.Sprintf("a restore has been under way for %s: changes and reads wait for it", time.Since(*begun).Round(time.Second)),
		})
	}
	return findings
}

// repairFinding tells of the repairs whose folders are still in the data directory.
func repairFinding(repairs []datadir.Repair) Finding {
	cause := "it has repaired itself"
	if len(repairs) > 1 {
		cause += fmt.Sprintf(" %d times", len(repairs))
	}
	if len(repairs) >= datadir.MaxRepairs {
		cause += ", and will not repair itself again until the folders are deleted"
	}
	var folders []string
	for _, repair := range repairs {
		folders = append(folders, fmt.Sprintf("%s (%s)", repair.Folder, cmp.Or(repair.Cause, "the cause is not known")))
	}
	remedy := `run "slim-cp cluster discard-set-aside" on its machine or in its pod, which deletes the old files`
	if slices.ContainsFunc(repairs, func(repair datadir.Repair) bool { return !repair.DiskIsSound }) {
		remedy = "check its disk, then " + remedy
	}
	cause += "; its old files are in " + strings.Join(folders, ", ")
	return Finding{Reason: slimcppb.Reason_REASON_REPLICA_REPAIRED, Cause: cause, Remedy: remedy}
}

// Alarm describes the last alarm within the hour: a Raft message that no replica of the cluster could
// have sent, or a replica that has lost log entries. It is "" if there was none.
func (r *Replica) Alarm() string { return r.network.Alarm() }
