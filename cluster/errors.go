package cluster

import (
	"errors"
	"fmt"

	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
	"github.com/slim-cp/slim-cp/cluster/internal/errs"
	"github.com/slim-cp/slim-cp/cluster/internal/raftlog"
)

// Errors of Propose and Read. All but ErrUnknownOutcome mean that the command was certainly not
// proposed and may be sent again.
var (
	// ErrUnknownOutcome: the command was handed to Raft, and whether it takes
	// effect is not known. It must only be sent again under the same session
	// name, sequence number or request id.
	ErrUnknownOutcome = errs.ErrUnknownOutcome
	// ErrNotLeader: another replica leads.
	ErrNotLeader = errs.ErrNotLeader
	// ErrNoLeader: nobody leads, or the leader has not started its work yet.
	ErrNoLeader = errs.ErrNoLeader
	// ErrOverloaded: too many proposals are in flight.
	ErrOverloaded = errs.ErrOverloaded
	// ErrTooLarge: the command is larger than MaxCommandBytes.
	ErrTooLarge = errs.ErrTooLarge
	// ErrInvalidCommand: the command cannot be encoded, or no replica of this
	// version could apply it.
	ErrInvalidCommand = errs.ErrInvalidCommand
	// ErrShutdown: the replica is shutting down.
	ErrShutdown = errs.ErrShutdown
)

// Errors that stop a replica; see Replica.Err. Open returns them too.
var (
	// ErrStoreFailed: the disk failed or hung.
	ErrStoreFailed = raftlog.ErrFailed
	// ErrUnknownSchema: the log holds a command that this binary is too old for.
	ErrUnknownSchema = errors.New("log needs a newer version of slim-cp")
	// ErrWrongCluster: state and data directory belong to different clusters.
	ErrWrongCluster = errs.ErrWrongCluster
	// ErrRemoved: the replica was removed from its cluster. Its id never joins
	// again.
	ErrRemoved = errs.ErrRemoved
	// ErrDuplicate: another process runs with a copy of the data directory.
	ErrDuplicate = errs.ErrDuplicate
	// ErrTransferStuck: the Raft library is stuck in a leadership transfer, and refuses every write.
	// The process has to be restarted.
	ErrTransferStuck = errors.New("the leader is stuck in a transfer of its leadership")
	// ErrRestoreOpen: this replica has installed a restored state, and it is not known whether a
	// majority gets it. The process has to be restarted; the start then keeps or drops the restore.
	ErrRestoreOpen = errors.New("a restore did not reach a majority")
	// ErrWorkStuck: leader-only work of an earlier leadership has not returned. The process has to be restarted.
	ErrWorkStuck = errors.New("the leader's work of an earlier leadership does not end")
	// ErrDataDir: the data directory cannot be used.
	ErrDataDir = raftlog.ErrOpen
	// ErrDirReplaced: the path of the data directory leads to another one now. It comes with ErrStoreFailed.
	ErrDirReplaced = datadir.ErrReplaced
)

// ErrStillNeeded means that the folder of a repair may have changes that its replica lacks.
var ErrStillNeeded = datadir.ErrStillNeeded

// UnknownOutcomeError reports why the outcome of a command is not known. It matches ErrUnknownOutcome
// and wraps the cause.
type UnknownOutcomeError = errs.UnknownOutcomeError

// Errors of changes of the membership.
var (
	// ErrMembership: the membership change was refused. The error's text has the reason and the remedy.
	ErrMembership = errors.New("membership")
	// ErrUnknownReplica: no member has that name or id.
	ErrUnknownReplica = errors.New("no such replica")
)

// refusef returns an error that matches ErrMembership, and whose text is only the reason.
func refusef(format string, args ...any) error {
	return fmt.Errorf("%w%.0w", fmt.Errorf(format, args...), ErrMembership)
}
