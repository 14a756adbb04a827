package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/cluster/internal/raftnet"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// These errors refuse what only one of several replicas can do.
var (
	errAlone     = errors.New("this replica has no cluster section")
	errNoMembers = fmt.Errorf("%w: %w", ErrMembership, errAlone)
)

// alone stands in for the other replicas where there are none. All in which a lone replica
// differs is here and in startAlone, but for its default timings.
type alone struct {
	leader *leader
	record func() *slimcppb.RecordReplica
}

// A lone replica has no cluster port.

func (alone) ConnTo(string, bool) (*grpc.ClientConn, error) { return nil, errAlone }
func (alone) Register(func(grpc.ServiceRegistrar))          {}
func (alone) Alarm() string                                 { return "" }
func (alone) Serve()                                        {}
func (alone) StopServing()                                  {}
func (alone) Close() error                                  { return nil }

// It is its own majority, and no other leader will come.

func (a alone) confirm(uint64) error                         { return a.leader.raft.verify() }
func (alone) leaderIndex(context.Context) (uint64, error)    { return 0, ErrNoLeader }
func (alone) mayRetry(context.Context, <-chan struct{}) bool { return false }
func (alone) confirmed(uint64) []*slimcppb.ConfirmedIndex    { return nil }
func (alone) mayStop(context.Context) bool                   { return true }

// It has made itself a cluster, and stays its only member.

func (alone) init(context.Context) error                       { return nil }
func (alone) join(context.Context, string) error               { return errNoMembers }
func (alone) leave(context.Context) error                      { return errNoMembers }
func (alone) remove(context.Context, string) error             { return errNoMembers }
func (alone) promote(context.Context, string) error            { return errNoMembers }
func (alone) demote(context.Context, string) error             { return errNoMembers }
func (alone) transfer(context.Context, string) (string, error) { return "", errNoMembers }

// updateRecords records the replica, which a lone one does only for an upgrade.
func (a alone) updateRecords(ctx context.Context, _ []MemberStatus, _ uint32) error {
	return a.leader.decide(ctx, recordCommand(a.record()))
}

// startAlone starts Raft and the parts of a lone replica. One that is new makes itself the only voter.
func (r *Replica) startAlone(config *raft.Config) error {
	transport := raftnet.Lone(r.ReplicaID())
	if err := r.dir.Bootstrap(config, transport); err != nil {
		return err
	}
	if err := r.startRaft(config, raftSetup{transport: transport}); err != nil {
		return err
	}
	lone := alone{leader: r.leader, record: r.ownRecord}
	r.assemble(lone)
	r.proposals, r.members = r.leader.proposer, lone
	r.startWork(lone)
	return nil
}
