package cluster

import (
	"context"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
	"github.com/slim-cp/slim-cp/cluster/internal/election"
	"github.com/slim-cp/slim-cp/cluster/internal/raftlog"
	"github.com/slim-cp/slim-cp/cluster/internal/raftnet"
	"github.com/slim-cp/slim-cp/cluster/internal/rpcnet"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// newEarlyElections creates the component that begins an election as soon as the leader's process has
// died, before Raft's timeouts expire. It connects that component to Raft and the cluster port.
func (r *Replica) newEarlyElections(
	p *clusterPort, candidacy raftnet.Candidacy, extendElection func(voterWrite time.Duration),
) *election.Early {
	early := election.New(election.Options{
		ID: r.ReplicaID(), Timeout: r.options.Timings.Heartbeat, Logger: r.logger,
		Raft: electionRaft{
			Candidacy: candidacy, raft: r.raft, gate: p.gate, dir: r.dir,
			draining: &r.draining, writeTimes: &r.dir.Log.Disk.Times,
		},
		Peers: electionPeers{port: p, extendElection: extendElection},
	})
	p.Register(func(server grpc.ServiceRegistrar) {
		slimcppb.RegisterElectionServiceServer(server, electionService{earlyElections: early, writeTimes: &r.dir.Log.Disk.Times})
	})
	return early
}

// electionRaft implements election.Raft for this replica.
type electionRaft struct {
	raftnet.Candidacy
	raft       consensus
	gate       *raftnet.Gate
	dir        *datadir.Dir
	draining   *atomic.Bool
	writeTimes *raftlog.WriteTimes
}

func (v electionRaft) State() election.State {
	if v.gate.CheckTakesPart() != nil {
		return election.State{} // A replica that takes no part in Raft counts as down.
	}
	state := election.State{Term: v.raft.CurrentTerm(), Leader: v.raft.leaderID(), SlowDisk: v.writeTimes.Latest() >= raftlog.SlowWrite}
	state.LastIndex, state.LastTerm = v.gate.LastEntry()
	state.FitToLead = v.raft.ReloadableConfig().HeartbeatTimeout != neverTimeout && v.dir.CorruptionReason() == "" && !v.draining.Load()
	for _, voter := range v.raft.voters() {
		state.Voters = append(state.Voters, voter.ReplicaID)
	}
	return state
}

// electionPeers implements election.Peers.
type electionPeers struct {
	port           *clusterPort
	extendElection func(voterWrite time.Duration)
}

func (o electionPeers) RefusesConnections(ctx context.Context, id string) bool {
	return o.port.trust.RefusesConnections(ctx, id)
}

func (o electionPeers) VoterAgrees(ctx context.Context, voter string, request *slimcppb.MayStandRequest) bool {
	conn, err := o.port.ConnTo(voter, false)
	if err != nil || WaitConnected(ctx, conn) != nil {
		return false
	}
	response, err := slimcppb.NewElectionServiceClient(conn).MayStand(ctx, request)
	if err != nil || !response.GetAgreed() {
		return false
	}
	o.extendElection(time.Duration(response.GetWriteMicros()) * time.Microsecond)
	return true
}

// keepVotersConnected keeps a gRPC connection open to each other voter. Followers rarely call each
// other until their leader dies, and a new connection would then cost five round trips.
func keepVotersConnected(ctx context.Context, library consensus, network *rpcnet.Network, store *fsm.Store) {
	sleep.EveryAligned(ctx, probePeriod, func() {
		network.CloseConnsExcept(func(id string) bool { return !store.View().ReplicaRemoved(id) })
		for _, member := range library.otherMembers() {
			if !member.Voter {
				continue
			}
			if conn, err := network.ConnTo(member.ReplicaID, false); err == nil {
				conn.Connect()
			}
		}
	})
}

// electionService answers another voter that asks whether it may stand for election before Raft's
// timeouts expire.
type electionService struct {
	slimcppb.UnimplementedElectionServiceServer
	earlyElections *election.Early
	writeTimes     *raftlog.WriteTimes
}

func (s electionService) MayStand(ctx context.Context, request *slimcppb.MayStandRequest) (*slimcppb.MayStandResponse, error) {
	agreed := s.earlyElections.AgreesToCandidate(ctx, CallerReplica(ctx), request)
	return &slimcppb.MayStandResponse{Agreed: agreed, WriteMicros: s.writeTimes.Latest().Microseconds()}, nil
}
