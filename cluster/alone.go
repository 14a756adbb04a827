package cluster

import (
	"context"
	"errors"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/cluster/internal/raftnet"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// These errors reject operations that need a cluster of several replicas.
var (
	errAlone          = errors.New("this replica has no cluster section")
	errLoneMembership = refusef("%w", errAlone)
)

// loneReplica stands in for the cluster port, the other voters and the membership changes in a replica
// that runs without other replicas. Except for the default timings, all behaviour that is specific to a
// lone replica is here and in startAlone.
type loneReplica struct {
	leader    *leader
	ownRecord func() *slimcppb.RecordReplica
}

// ConnTo and the methods below implement network. A lone replica has no cluster port.

func (loneReplica) ConnTo(string, bool) (*grpc.ClientConn, error) { return nil, errAlone }
func (loneReplica) Register(func(grpc.ServiceRegistrar))          {}
func (loneReplica) Alarm() string                                 { return "" }
func (loneReplica) Serve()                                        {}
func (loneReplica) StopServing()                                  {}
func (loneReplica) Close() error                                  { return nil }

// The methods below implement readPeers and probePeers. A lone replica is its own majority, and no
// other replica can become the leader.

func (a loneReplica) confirmLeadership(uint64) error                   { return a.leader.raft.verifyLeader() }
func (loneReplica) leaderIndex(context.Context) (uint64, error)        { return 0, ErrNoLeader }
func (loneReplica) waitForRetry(context.Context, <-chan struct{}) bool { return false }
func (loneReplica) confirmedIndexes(uint64) []*slimcppb.ConfirmedIndex { return nil }
func (loneReplica) otherLeaderCouldHelp(context.Context) bool          { return true }

// The methods below implement memberChanges. A lone replica has bootstrapped its own cluster, and stays
// its only member.

func (loneReplica) init(context.Context) error                    { return nil }
func (loneReplica) join(context.Context, string) error            { return errLoneMembership }
func (loneReplica) leave(context.Context, *slimcppb.Caller) error { return errLoneMembership }
func (loneReplica) remove(context.Context, string) error          { return errLoneMembership }
func (loneReplica) promote(context.Context, string) error         { return errLoneMembership }
func (loneReplica) demote(context.Context, string) error          { return errLoneMembership }
func (loneReplica) transferLeadership(context.Context, string) (string, error) {
	return "", errLoneMembership
}

// syncSchemaRecords writes this replica's version and schema into its record in the replicated state. A
// lone replica does that only when an upgrade is finalized.
func (a loneReplica) syncSchemaRecords(ctx context.Context, _ []MemberStatus, _ uint32) error {
	return a.leader.proposeInCurrentTerm(ctx, recordCommand(a.ownRecord()))
}

// startAlone starts Raft and the parts of a lone replica. A new replica bootstraps itself as the only voter.
func (r *Replica) startAlone(config *raft.Config) error {
	transport := raftnet.NewLoneTransport(r.ReplicaID())
	if err := r.dir.Bootstrap(config, transport); err != nil {
		return err
	}
	if err := r.startRaft(config, raftSetup{transport: transport}); err != nil {
		return err
	}
	lone := loneReplica{leader: r.leader, ownRecord: r.ownRecordCommand}
	r.createCommonParts(lone)
	r.proposals, r.memberChanges = r.leader.proposer, lone
	r.startGoroutines(lone, pollSchedule{interval: lonePollInterval})
	return nil
}
