package fsm

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/slim-cp/slim-cp/fsm/topology"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// MaxFailures is the most failed routes that the state stores for one node (protocol C8).
const MaxFailures = 100

// applier applies one command.
type applier struct {
	*tables
	changes  *Changes
	position Position
	term     uint64
	command  *slimcppb.Command
	random   *rand.PCG
	// otherPairsChanged is true if the command has added or removed a group, and that has also added or
	// removed edges between other groups.
	otherPairsChanged bool
	// graphBefore is the topology at the start of the command.
	graphBefore *topology.Graph
	// nonTransitCache caches the result of isNewNonTransitGroup by group. It is never iterated.
	nonTransitCache map[string]bool
	// blockedChanges collects what the command did that may make paths start or stop avoiding a pair of
	// groups. updateBlockedPairs processes it after the command.
	blockedChanges blockedChanges
	// loading is true while a snapshot is being loaded. The graph is not kept up to date then.
	loading bool
	// linkBudget is how much work this log entry may still spend on creating and deleting links. See
	// entryLinkBudget.
	linkBudget *int
	// hitLinkLimit is true if the limit on links may have kept a pair of groups from getting a link.
	hitLinkLimit bool
	// knownSchema is the newest schema that this binary supports.
	knownSchema uint32
	// wantsCheckpoint is true if the state after this entry is to be passed to the checkpoint handler.
	wantsCheckpoint bool
}

func (a *applier) index() uint64 { return a.position.Index }

// now returns the replicated clock of the state, never the machine's clock.
func (a *applier) now() time.Time { return a.meta.Clock }

// commandTime returns the time with which the leader stamped this command. Deadlines count from it and
// not from the state's clock, which stays ahead once any leader's clock has been ahead.
func (a *applier) commandTime() time.Time { return time.Unix(0, a.command.GetTimeUnixNanos()).UTC() }

// randomIndex returns a pseudo-random index below n, drawn from the command's seed. The list that the
// caller picks from must be in a deterministic order. The reduction modulo n is done here, so that a
// new release of math/rand cannot change what old entries mean (protocol X5).
func (a *applier) randomIndex(n int) int {
	if a.random == nil {
		stream := a.position.Index<<16 | uint64(a.position.Command)
		a.random = rand.NewPCG(a.command.GetSeed(), stream)
	}
	return int(a.random.Uint64() % uint64(n))
}

// apply checks the command's schema, request id, generation and term, and then runs it. A command that
// fails changes only the clock, the audit history and the sequence number of a session that it names.
func (a *applier) apply() Result {
	schema := a.command.GetSchema()
	switch {
	case schema > a.knownSchema:
		return Result{Err: schemaError("command", schema, a.knownSchema)}
	case a.command.GetPayload() == nil:
		return Result{Err: ErrUnknownCommand}
	case schema > a.meta.ActiveSchema:
		return Result{Err: fmt.Errorf("%w: command needs schema %d, the cluster uses %d", ErrInactiveSchema, schema, a.meta.ActiveSchema)}
	}
	var result Result
	if id := a.command.GetRequestId(); id != "" {
		result = a.applyOnce(id, a.applyIfNotStale)
	} else {
		result = a.applyIfNotStale()
	}
	a.recordChange(result)
	return result
}

// applyIfNotStale applies a command unless it was proposed under another generation of the state or in
// another leader's term (protocol X3, C14).
func (a *applier) applyIfNotStale() Result {
	if init, ok := a.command.GetPayload().(*slimcppb.Command_InitCluster); ok {
		return a.initCluster(init.InitCluster)
	}
	handler, payload := handlerOf(a.command)
	switch {
	case a.meta.ClusterID == "":
		return Result{Err: ErrNotInitialised}
	case a.command.GetGeneration() != a.meta.Generation:
		return Result{Err: ErrStaleGeneration}
	case a.command.GetTerm() != a.term && (a.command.GetTerm() != 0 || handler.leaderOnly):
		return Result{Err: ErrStaleTerm}
	}
	a.meta.Clock = laterTime(a.meta.Clock, a.commandTime())
	a.hitLinkLimit, a.graphBefore = a.LinksFull(), a.graph
	result := Result{Err: ErrInactiveSchema}
	if a.meta.ActiveSchema >= handler.minSchema {
		result = handler.apply(a, payload)
	}
	if a.otherPairsChanged {
		a.onTopologyChanged()
	}
	if a.hitLinkLimit && !a.LinksFull() {
		a.queueMissingLinks()
	}
	a.updateBlockedPairs()
	return result
}

// requestCheckpoint makes the store pass the state after this entry to the checkpoint handler.
func (a *applier) requestCheckpoint(*slimcppb.Checkpoint) Result {
	a.wantsCheckpoint = true
	return Result{}
}

// applyHistoryNote changes nothing. A Note command exists only so that recordChange adds its caller to
// the audit history.
func (a *applier) applyHistoryNote(*slimcppb.Note) Result { return Result{} }

func (a *applier) initCluster(command *slimcppb.InitCluster) Result {
	switch {
	case command.GetClusterId() == "":
		return Result{Err: fmt.Errorf("%w: empty cluster id", ErrInvalid)}
	case a.meta.ClusterID == command.GetClusterId():
		return Result{}
	case a.meta.ClusterID != "":
		return Result{Err: ErrInitialised}
	case command.GetActiveSchema() > a.knownSchema:
		return Result{Err: schemaError("cluster", command.GetActiveSchema(), a.knownSchema)}
	}
	a.meta.Clock = laterTime(a.meta.Clock, a.commandTime())
	a.meta.ActiveSchema = max(1, command.GetActiveSchema())
	a.meta.ClusterID, a.meta.Generation = command.GetClusterId(), 1
	a.addMembershipKey(command.GetMembershipKey())
	return Result{}
}

// applyLeaderStarted records a new leader. It ends the node sessions that the leader's replica had
// before it last restarted, since their streams ended with that process (protocol S2).
func (a *applier) applyLeaderStarted(command *slimcppb.LeaderStarted) Result {
	if command.GetTerm() != a.term {
		return Result{Err: ErrStaleTerm}
	}
	replica, boot := command.GetReplicaId(), command.GetBootId()
	a.meta.LeaderTerm, a.meta.LeaderReplica, a.meta.LeaderBoot = command.GetTerm(), replica, boot
	a.lineage = a.extendedLineage(a.commandTime())
	a.endReplicaSessions(replica, slimcppb.LossReason_LOSS_REASON_ENDED, func(other string) bool { return other != boot })
	a.expelEvictedNodes()
	return Result{}
}

func (a *applier) forgetEndedSessions(replica string, over func(boot string) bool) {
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
		a.removeEndedSession(ended)
	}
}
