//go:build disks

package disks_test

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/disks/internal/judge"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

// maxStarts bounds how often a replica is started in one case, so that one that never returns fails the case.
const maxStarts = 40

// Words in the log of a replica that repairs itself.
const (
	asksForRepair = "asking the leader whether"
	hasSetAside   = "has set its files aside"
)

// harmOf returns what has happened to a replica's disk. A restore that the cluster has dropped counts as
// damage on a replica that still has its snapshot, or has set it aside.
func (x *trial) harmOf(m *machine) judge.Harm {
	if x.image != nil && x.history.RestoreWasDropped() && slices.ContainsFunc(append(m.setAside(), m.Member.DataDir), x.hasNewSnapshotIn) {
		return judge.Damaged
	}
	return m.harm
}

// verdictOn fails the case if a replica has broken the rule.
func (x *trial) verdictOn(m *machine, seen judge.Replica) judge.Verdict {
	seen.Harm, seen.Output = x.harmOf(m), outputOf(m.Process)
	verdict, err := seen.Verdict()
	if err != nil {
		x.fail("%s: %v", m.name, err)
	}
	if slices.ContainsFunc(seen.Output, func(line string) bool { return strings.Contains(line, hasSetAside) }) {
		x.outcome = "one replica repairs itself"
	}
	return verdict
}

// supervise judges the replicas that have stopped by themselves. It starts those again that must return,
// as systemd would.
func (x *trial) supervise() {
	for _, m := range x.machines {
		if !m.started || x.power.isOff(m) {
			continue
		}
		hasEnded := m.Exited() // Ask first, so that the check sees all that the process has written.
		if x.checkUnopened(m); !hasEnded {
			continue
		}
		if x.verdictOn(m, judge.Replica{Ended: true, ExitCode: m.Wait(x.t, *patience)}) != judge.NeedsRestart {
			continue
		}
		if m.staysDown {
			m.started = false
			continue
		}
		if len(m.runs) >= maxStarts {
			x.fail("%s stops at every start, and never returns: %s", m.name, judge.LastWords(outputOf(m.Process)))
		}
		x.start(m)
	}
}

// settle ends a case, or a part of one. A change must be acknowledged, and each replica that was started
// must vote, and serve the same right state. It returns that state.
func (x *trial) settle() (state []string) {
	x.change(x.t.Context(), 1)
	x.poll(x.t.Context(), "the cluster settles", func() error {
		state = nil
		var open []error
		for _, m := range x.machines {
			if !m.started {
				continue
			}
			verdict, own, why := x.examine(m)
			switch {
			case verdict != judge.Serves:
				open = append(open, fmt.Errorf("%s %s: %s", m.name, verdict, why))
			case state != nil && !slices.Equal(state, own): // A change may have come between the reads.
				open = append(open, fmt.Errorf("%s has %v, and another replica %v", m.name, own, state))
			default:
				state = own
			}
		}
		if state == nil {
			open = append(open, errors.New("no replica serves"))
		}
		return errors.Join(open...)
	})
	x.judgeSetAside()
	return state
}

// judgeSetAside fails the case if a replica has set sound files aside, in its data directory or in another
// one on its machine. Each folder is judged once, since a later part of the case may begin without harm.
func (x *trial) judgeSetAside() {
	for _, m := range x.machines {
		for _, folder := range must.Value(filepath.Glob(filepath.Join(m.folder, "*", "set-aside-*"))) {
			if slices.Contains(m.judgedFolders, folder) {
				continue
			}
			aside := judge.SetAside{Harm: x.harmOf(m), ClusterOfFiles: identityIn(folder).ClusterID, Cluster: x.clusterID}
			if err := aside.Check(); err != nil {
				x.fail("%s: %v: %s", m.name, err, folder)
			}
			m.judgedFolders = append(m.judgedFolders, folder)
		}
	}
}

// examine returns the verdict on a replica, the state that it serves, and what it has answered.
func (x *trial) examine(m *machine) (verdict judge.Verdict, state []string, answers string) {
	if m.Exited() {
		return x.verdictOn(m, judge.Replica{Ended: true, ExitCode: m.Wait(x.t, *patience)}), nil, ""
	}
	// Ask for the status first: a replica that is fenced between the two calls has answered the read rightly.
	_, row, statusErr := m.status(x.t.Context())
	state, readErr := x.read(x.t.Context(), m)
	seen := judge.Replica{
		Serves: readErr == nil,
		Votes:  isHealthyVoter(row),
	}
	if row.GetReason() == slimcppb.Reason_REASON_REPLICA_CORRUPT {
		seen.Fence = row.GetProblem()
	}
	return x.verdictOn(m, seen), state, fmt.Sprintf("read: %v; status: %v, role %v, problem %q", readErr, statusErr, row.GetRole(), row.GetProblem())
}

func isHealthyVoter(row *slimcppb.ReplicaStatus) bool {
	return row.GetHealthy() && (row.GetRole() == slimcppb.ReplicaRole_REPLICA_ROLE_VOTER || row.GetRole() == slimcppb.ReplicaRole_REPLICA_ROLE_LEADER)
}
