package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/cluster/internal/propose"
	"github.com/slim-cp/slim-cp/cluster/peer"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// reachTimeout bounds the proof that a joiner can be reached.
const reachTimeout = 3 * time.Second

func (m *membership) init(ctx context.Context) error {
	for _, address := range m.options.Peers.Join {
		description, err := m.describeAddress(ctx, address, address)
		switch {
		case m.dir.ClusterID() != "": // On a member, init does nothing.
		case err != nil && m.options.Peers.StrictInit && address != m.options.Peers.Advertise:
			return fmt.Errorf("%w: %s does not answer, and may have a cluster: start it, or turn cluster.strict_init off: %w",
				ErrMembership, address, err)
		case err == nil && description.GetReplicaId() != m.raft.ownID && description.GetClusterId() != "":
			return fmt.Errorf("%w: %s is a member of cluster %s: join it instead", ErrMembership, address, description.GetClusterId())
		}
	}
	return m.bootstrap(ctx)
}

// bootstrap makes this replica the only voter of a new cluster.
func (m *membership) bootstrap(ctx context.Context) error {
	if err := m.changes.lock(ctx); err != nil {
		return err
	}
	defer m.changes.unlock()
	if len(m.raft.members()) == 0 {
		if joining := m.dir.OwnCluster(); joining != "" {
			return fmt.Errorf("%w: this replica is joining cluster %s: let it join that, or set its data directory aside", ErrMembership, joining)
		}
		if held := m.promised; held.replicaID != m.raft.ownID && time.Now().Before(held.until) {
			return fmt.Errorf("%w: %s is forming the cluster, and this replica will join it", ErrMembership, held.replicaID)
		}
		configuration := raft.Configuration{Servers: []raft.Server{{
			Suffrage: raft.Voter, ID: raft.ServerID(m.raft.ownID), Address: raft.ServerAddress(m.options.Peers.Advertise),
		}}}
		err := m.life.calls.await(ctx, func() error { return m.raft.BootstrapCluster(configuration).Error() })
		if err != nil && !errors.Is(err, raft.ErrCantBootstrap) {
			return fmt.Errorf("init: %w", err)
		}
	}
	if m.dir.ClusterID() != "" {
		return nil // whether it has a leader now is another matter
	}
	if err := m.readiness.wait(ctx); err != nil {
		return fmt.Errorf("initialised, and not ready yet: %w", err)
	}
	return nil
}

func (m *membership) join(ctx context.Context, address string) error {
	return m.joinVia(ctx, address, address)
}

// joinVia is join through one IP:PORT of those that the name in an address stands for.
func (m *membership) joinVia(ctx context.Context, address, via string) error {
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	description, err := m.describeAddress(ctx, address, via)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrMembership, err)
	}
	clusterID := description.GetClusterId()
	switch own := m.dir.ClusterID(); {
	case description.GetReplicaId() == m.raft.ownID:
		return fmt.Errorf("%w: %s is this replica: name the cluster port of a member, and the new replica with --server", ErrMembership, address)
	case clusterID == "" && own != "":
		return fmt.Errorf("%w: %s is not a member of a cluster, and this replica is: the new replica must ask, so run %s",
			ErrMembership, address, reversedJoin(m.options.Peers, address))
	case clusterID == "":
		return fmt.Errorf("%w: %s is not a member of a cluster either: name the cluster port of a member", ErrMembership, address)
	case own != "" && own != clusterID:
		return fmt.Errorf("%w: this replica belongs to cluster %s, %s to %s; %s",
			ErrMembership, own, address, clusterID, adviceForTwoClusters(len(m.raft.members())))
	}
	conn, err := m.network.ConnVia(address, via)
	if err == nil {
		m.ask(description.GetReplicaId())
		err = m.enterSoon(ctx, conn, clusterID)
	}
	if err == nil {
		m.logger.Info("joined a cluster", "cluster", clusterID, "through", address)
	}
	return err
}

// reversedJoin is the command by which the replica at an address joins this one. A hello does not name
// the port for operators, so that is taken to be the same as here only if the cluster ports are the same too.
func reversedJoin(own *Peers, address string) string {
	host, port, _ := net.SplitHostPort(address)       // It has been dialled.
	_, ownPort, _ := net.SplitHostPort(own.Advertise) // The options have been checked.
	command := "slim-cp cluster join " + own.Advertise + " --server "
	if port == ownPort && own.OperatorPort != "" {
		return fmt.Sprintf("%q", command+net.JoinHostPort(host, own.OperatorPort))
	}
	return fmt.Sprintf("%q with the new replica's port for operators", command+net.JoinHostPort(host, "PORT"))
}

// adviceForTwoClusters goes by the size of this replica's cluster: one that was made by mistake, on a
// rebuilt machine, usually has a single member.
func adviceForTwoClusters(members int) string {
	if members > 1 {
		return fmt.Sprintf("this cluster has %d members: if the other was made by mistake, keep this replica's data, "+
			"and let the other replica join with an empty data directory", members)
	}
	return "if this replica's cluster was made by mistake, set its data directory aside to let it join"
}

// enterSoon is enter that waits for a leader, as other changes do.
func (m *membership) enterSoon(ctx context.Context, conn *grpc.ClientConn, clusterID string) (err error) {
	waiting, cancel := context.WithTimeout(ctx, propose.LeaderTimeout)
	defer cancel()
	m.leaders.until(waiting, func() bool {
		err = m.enter(ctx, conn, clusterID)
		return !errors.Is(err, ErrNoLeader) && !errors.Is(err, ErrNotLeader)
	})
	return err
}

// enter asks a member for membership, under the cluster id that it told.
func (m *membership) enter(ctx context.Context, conn *grpc.ClientConn, clusterID string) (err error) {
	if m.dir.ClusterID() == "" {
		if err := m.noteJoining(ctx, clusterID); err != nil {
			return err
		}
		defer func() {
			if failed := m.settleOwnCluster(err); failed != nil {
				err = fmt.Errorf("%w, and that is not noted: %w", err, failed)
			}
		}()
	}
	err = callMember(ctx, conn, func(header grpc.CallOption) error {
		response, err := slimcppb.NewReplicaServiceClient(conn).Join(ctx, &slimcppb.JoinRequest{
			ReplicaId: m.raft.ownID, BootId: m.bootID, Advertise: m.options.Peers.Advertise,
			Version: m.options.Version, Schema: m.store.Schema(),
		}, header)
		if err == nil {
			m.ask(response.GetLeaderId())
		}
		return err
	})
	if errors.Is(err, ErrDuplicate) { // the other one lives, so this one must not
		m.life.fail(err)
	}
	return err
}

// joins are the requests of this replica for membership that are under way.
type joins struct {
	mu     sync.Mutex
	open   int
	before string // what this replica was joining before the first of them
	kept   bool   // one of them took, or may have taken, effect
}

// noteJoining notes which cluster this replica asks for membership, before it
// asks. settleOwnCluster follows.
func (m *membership) noteJoining(ctx context.Context, clusterID string) error {
	if err := m.changes.lock(ctx); err != nil {
		return err
	}
	defer m.changes.unlock()
	// A replica has the list of members a moment before it has the id of their cluster.
	switch own := m.dir.OwnCluster(); {
	case m.raft.isOutside() || own == clusterID:
	case own != "" && m.dir.ClusterID() == "":
		return fmt.Errorf("%w: this replica is joining cluster %s", ErrMembership, own)
	default:
		return fmt.Errorf("%w: this replica has initialised a cluster of its own", ErrMembership)
	}
	joins := &m.joins
	joins.mu.Lock()
	defer joins.mu.Unlock()
	before := m.dir.Joining()
	if err := m.dir.Join(clusterID); err != nil {
		return err
	}
	if joins.open == 0 {
		joins.before, joins.kept = before, false
	}
	joins.open++
	return nil
}

// settleOwnCluster takes back what was noted once every request was surely refused,
// so that this replica may join or form another cluster.
func (m *membership) settleOwnCluster(outcome error) error {
	joins := &m.joins
	joins.mu.Lock()
	defer joins.mu.Unlock()
	joins.open--
	joins.kept = joins.kept || outcome == nil || errors.Is(outcome, ErrUnknownOutcome)
	if joins.open > 0 || joins.kept || m.dir.ClusterID() != "" || len(m.raft.members()) > 0 {
		return nil
	}
	return m.dir.Join(joins.before)
}

// describeAddress asks the replica at an address what it is.
func (m *membership) describeAddress(ctx context.Context, address, via string) (*slimcppb.HelloAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	conn, answer, err := m.trust.Port.DialVia(ctx, slimcppb.ConnectionKind_CONNECTION_KIND_RPC, address, via)
	switch {
	case errors.Is(err, peer.ErrWrongCluster), errors.Is(err, peer.ErrNoCluster):
		// It told what it is with its refusal.
	case err != nil:
		return nil, err
	default:
		_ = conn.Close()
	}
	return answer, nil
}

// ask notes a replica that this one asked to let it join, or the leader that did.
func (m *membership) ask(id string) {
	if replicaID.MatchString(id) {
		m.trust.Asked(id)
	}
}
