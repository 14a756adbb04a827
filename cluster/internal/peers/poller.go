package peers

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/cluster/internal/health"
	"github.com/slim-cp/slim-cp/cluster/internal/rpcnet"
	"github.com/slim-cp/slim-cp/cluster/peer"
	"github.com/slim-cp/slim-cp/fsm"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// DescribeTimeout is the timeout for fetching a replica's description.
const DescribeTimeout = time.Second

// Poller fetches each member's report of its own status (a ReplicaDescription), and evaluates the member's
// health from it.
type Poller struct {
	Raft    Raft
	Network Network
	Dials   *Dials
	Store   *fsm.Store
	// DescribeSelf returns this replica's description, and Observe what it judges the others by.
	DescribeSelf func() *slimcppb.ReplicaDescription
	Observe      func() health.Observer
}

// PollAll polls all members concurrently, and returns their statuses.
func (s *Poller) PollAll(ctx context.Context) []health.Status {
	return s.Poll(ctx, s.Raft.Members())
}

// Poll polls the given members concurrently. Their lag is measured against the newest state among them
// and this replica, which may itself be behind.
func (s *Poller) Poll(ctx context.Context, members []health.Member) []health.Status {
	return s.PollWith(ctx, members, &slimcppb.DescribeRequest{})
}

// PollWith is like Poll, with a request for the other members.
func (s *Poller) PollWith(ctx context.Context, members []health.Member, request *slimcppb.DescribeRequest) []health.Status {
	ctx, cancel := context.WithTimeout(ctx, DescribeTimeout)
	defer cancel()
	statuses := make([]health.Status, len(members))
	var asking sync.WaitGroup
	for i, member := range members {
		asking.Go(func() {
			asked := time.Now()
			description, err := s.fetchDescription(ctx, member, request)
			if err == nil {
				statuses[i] = health.FromDescription(member, description)
				statuses[i].RoundTrip = time.Since(asked)
			} else { // ignore any description: it may be from another replica at that address
				statuses[i] = health.Unreachable(member, s.failedContact(member), status.Convert(err).Message())
				statuses[i].RunsOtherCluster = s.Dials.hasEndedWith(member.ReplicaID, peer.ErrWrongCluster)
				statuses[i].RunsEmpty = s.Dials.hasEndedWith(member.ReplicaID, peer.ErrNoCluster)
			}
		})
	}
	asking.Wait()
	view, observer := s.Store.View(), s.Observe()
	for _, status := range statuses {
		observer.NewestApplied = max(observer.NewestApplied, status.Applied)
	}
	for i := range statuses {
		if addRecord(&statuses[i], view); statuses[i].Contact == health.Answers {
			observer.Judge(&statuses[i])
		}
	}
	return statuses
}

// failedContact tells whether a member that has not described itself refuses this replica, or is silent.
func (s *Poller) failedContact(member health.Member) health.Contact {
	if s.Dials.hasEndedWith(member.ReplicaID, peer.ErrRefusedAsOutdated) {
		return health.Refuses
	}
	return health.Silent
}

// addRecord completes a polled member's status with what the replicated state stores about the member.
func addRecord(status *health.Status, view *fsm.View) {
	if record, ok := view.Replica(status.ReplicaID); ok {
		status.Demoted = record.Demoted
		status.Version = cmp.Or(status.Version, record.Version) // fall back to the version that the member stored in the state at its start
		if record.BootID != "" {
			status.EncryptionKeys = &slimcppb.EncryptionKeyIDs{Ids: record.EncryptionKeys}
		}
	}
}

func (s *Poller) fetchDescription(
	ctx context.Context, member health.Member, request *slimcppb.DescribeRequest,
) (*slimcppb.ReplicaDescription, error) {
	if member.ReplicaID == s.Raft.OwnID() {
		return s.DescribeSelf(), nil
	}
	conn, err := s.Network.ConnTo(member.ReplicaID, false)
	if err != nil {
		return nil, err
	}
	if err := rpcnet.WaitConnected(ctx, conn); err != nil {
		return nil, fmt.Errorf("no connection to %s%s", member.Address, peer.Shorten(s.Dials.lastErrorSuffix(member.ReplicaID)))
	}
	description, err := slimcppb.NewReplicaServiceClient(conn).Describe(ctx, request)
	if err == nil {
		err = checkDescription(description)
	}
	if err == nil && description.GetReplicaId() != member.ReplicaID {
		err = fmt.Errorf("at %s runs %s", member.Address, description.GetReplicaId())
	}
	if err != nil {
		return nil, err
	}
	ShortenDescription(description)
	return description, nil
}
