package fsm

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/slim-cp/slim-cp/fsm/topology"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// MaxFailures bounds the failed routes that the state remembers of a node
// (protocol C8).
const MaxFailures = 100

// applier applies one command.
type applier struct {
	*tables
	changes  *Changes
	position Position
	term     uint64
	command  *slimcppb.Command
	random   *rand.PCG
	// pairsChanged: a group that came or went changed which other groups are
	// linked.
	pairsChanged bool
	// graphBefore is the topology at the start of the command.
	graphBefore *topology.Graph
	// bystanders remembers the answers of bystander; looked up only.
	bystanders map[string]bool
	// blockedChanges is worked off when the command is.
	blockedChanges blockedChanges
	// loading: a snapshot is being read, nothing is derived yet.
	loading bool
	// linkBudget is what the links that this entry makes and ends may yet cost.
	linkBudget *int
	// linksLimited: a pair may have got no link for lack of room.
	linksLimited bool
	// known is the newest schema that this binary knows.
	known uint32
	// checkpoint: the state after the entry is to be handed out.
	checkpoint bool
}

func (a *applier) index() uint64 { return a.position.Index }

// now is the state's clock, never the machine's.
func (a *applier) now() time.Time { return a.meta.Clock }

// stamped is the leader's time for this command. Deadlines count from it: the state's clock stays
// ahead once a leader's has been.
func (a *applier) stamped() time.Time { return time.Unix(0, a.command.GetTimeUnixNanos()).UTC() }

// pick draws one of n candidates, which must be in order, from the command's
// seed. The reduction is our own, so that a release of the library cannot change
// what old entries mean (protocol X5).
func (a *applier) pick(n int) int {
	if a.random == nil {
		stream := a.position.Index<<16 | uint64(a.position.Command)
		a.random = rand.NewPCG(a.command.GetSeed(), stream)
	}
	return int(a.random.Uint64() % uint64(n))
}

// apply runs the fences, then the command. A command that fails changes nothing but
// the clock, the history and, of a session that it names, the sequence number.
func (a *applier) apply() Result {
	schema := a.command.GetSchema()
	switch {
	case schema > a.known:
		return Result{Err: schemaError("command", schema, a.known)}
	case a.command.GetPayload() == nil:
		return Result{Err: ErrUnknownCommand}
	case schema > a.meta.ActiveSchema:
		return Result{Err: fmt.Errorf("%w: command needs schema %d, the cluster uses %d", ErrInactiveSchema, schema, a.meta.ActiveSchema)}
	}
	var result Result
	if id := a.command.GetRequestId(); id != "" {
		result = a.once(id, a.fenced)
	} else {
		result = a.fenced()
	}
	a.noteChange(result)
	return result
}

// fenced applies a command unless it was decided under another generation of the
// state or another leadership (protocol X3, C14).
func (a *applier) fenced() Result {
	if init, ok := a.command.GetPayload().(*slimcppb.Command_InitCluster); ok {
		return a.initCluster(init.InitCluster)
	}
	handler, payload := handlerOf(a.command)
	switch {
	case a.meta.ClusterID == "":
		return Result{Err: ErrNotInitialised}
	case a.command.GetGeneration() != a.meta.Generation:
		return Result{Err: ErrStaleGeneration}
	case a.command.GetTerm() != a.term && (a.command.GetTerm() != 0 || handler.leadersWork):
		return Result{Err: ErrStaleTerm}
	}
	a.meta.Clock = later(a.meta.Clock, a.stamped())
	a.linksLimited, a.graphBefore = a.LinksFull(), a.graph
	result := Result{Err: ErrInactiveSchema}
	if a.meta.ActiveSchema >= handler.schema {
		result = handler.apply(a, payload)
	}
	if a.pairsChanged {
		a.topologyChanged()
	}
	if a.linksLimited && !a.LinksFull() {
		a.retryLinks()
	}
	a.settleBlocked()
	return result
}

// askCheckpoint has the store hand out the state behind this entry.
func (a *applier) askCheckpoint(*slimcppb.Checkpoint) Result {
	a.checkpoint = true
	return Result{}
}

// note changes nothing, since noteChange records who asked.
func (a *applier) note(*slimcppb.Note) Result { return Result{} }

func (a *applier) initCluster(command *slimcppb.InitCluster) Result {
	switch {
	case command.GetClusterId() == "":
		return Result{Err: fmt.Errorf("%w: empty cluster id", ErrInvalid)}
	case a.meta.ClusterID == command.GetClusterId():
		return Result{}
	case a.meta.ClusterID != "":
		return Result{Err: ErrInitialised}
	case command.GetActiveSchema() > a.known:
		return Result{Err: schemaError("cluster", command.GetActiveSchema(), a.known)}
	}
	a.meta.Clock = later(a.meta.Clock, a.stamped())
	a.meta.ActiveSchema = max(1, command.GetActiveSchema())
	a.meta.ClusterID, a.meta.Generation = command.GetClusterId(), 1
	a.addMembershipKey(command.GetMembershipKey())
	return Result{}
}

// leaderStarted begins a leadership and ends what older boots of the leader's
// replica left behind: their streams ended with their process (protocol S2).
func (a *applier) leaderStarted(command *slimcppb.LeaderStarted) Result {
	if command.GetTerm() != a.term {
		return Result{Err: ErrStaleTerm}
	}
	replica, boot := command.GetReplicaId(), command.GetBootId()
	a.meta.LeaderTerm, a.meta.LeaderReplica, a.meta.LeaderBoot = command.GetTerm(), replica, boot
	a.endSessionsFor(replica, slimcppb.LossReason_LOSS_REASON_ENDED, func(other string) bool { return other != boot })
	a.expelRestored()
	return Result{}
}

func (a *applier) forgetEnded(replica string, over func(boot string) bool) {
	var forget []endedSession
	for ended := range scanFrom(a.ended, endedSession{name: SessionName{ReplicaID: replica}}) {
		if ended.name.ReplicaID != replica {
			break
		}
		if over(ended.name.BootID) {
			forget = append(forget, ended)
		}
	}
	for _, ended := range forget {
		a.allow(ended)
	}
}
