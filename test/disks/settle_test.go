//go:build disks

package disks_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/disks/internal/judge"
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
	if x.image != nil && x.history.RestoreWasDropped() && (x.hasNewSnapshot(m) || len(m.setAside()) > 0) {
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
		if !m.started || !m.Exited() || x.power.isOff(m) {
			continue
		}
		if x.verdictOn(m, judge.Replica{Ended: true, ExitCode: m.Wait(x.t, *patience)}) != judge.NeedsRestart {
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
	return state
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
		Votes:  row.GetHealthy() && (row.GetRole() == slimcppb.ReplicaRole_REPLICA_ROLE_VOTER || row.GetRole() == slimcppb.ReplicaRole_REPLICA_ROLE_LEADER),
	}
	if row.GetReason() == slimcppb.Reason_REASON_REPLICA_CORRUPT {
		seen.Fence = row.GetProblem()
	}
	return x.verdictOn(m, seen), state, fmt.Sprintf("read: %v; status: %v, role %v, problem %q", readErr, statusErr, row.GetRole(), row.GetProblem())
}
