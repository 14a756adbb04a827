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
	"github.com/slim-cp/slim-cp/internal/text/shell"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// reachTimeout is the timeout for reaching another replica, as when the leader connects back to a joiner.
const reachTimeout = 3 * time.Second

func (m *membership) init(ctx context.Context) error {
	for _, address := range m.options.Peers.Join {
		description, err := m.identifyReplicaAt(ctx, address, address)
		switch {
		case m.dir.ClusterID() != "": // This replica is a member already: there is nothing to check.
		case err != nil && m.options.Peers.StrictInit && address != m.options.Peers.Advertise:
			return refusef("%s does not answer, and may have a cluster: start it, or turn cluster.strict_init off: %w",
				address, err)
		case err == nil && description.GetReplicaId() != m.raft.ownID && description.GetClusterId() != "":
			return refusef("%s is a member of cluster %s: join it instead", address, description.GetClusterId())
		}
	}
	return m.bootstrap(ctx)
}

// bootstrap makes this replica the only voter of a new cluster.
func (m *membership) bootstrap(ctx context.Context) error {
	if err := m.changeLock.lock(ctx); err != nil {
		return err
	}
	defer m.changeLock.unlock()
	if len(m.raft.members()) == 0 {
		if joining := m.dir.OwnOrJoiningClusterID(); joining != "" {
			return refusef("this replica is joining cluster %s: let it join that, or set its data directory aside", joining)
		}
		if held := m.bootstrapPromise; held.replicaID != m.raft.ownID && time.Now().Before(held.expiresAt) {
			return refusef("%s is forming the cluster, and this replica will join it", held.replicaID)
		}
		if err := m.dir.UndoInterruptedBootstrap(); err != nil {
			return refusef("%w", err)
		}
		configuration := raft.Configuration{Servers: []raft.Server{{
			Suffrage: raft.Voter, ID: raft.ServerID(m.raft.ownID), Address: raft.ServerAddress(m.options.Peers.Advertise),
		}}}
		err := m.life.blockingCalls.await(ctx, func() error { return m.raft.BootstrapCluster(configuration).Error() })
		if err != nil && !errors.Is(err, raft.ErrCantBootstrap) {
			return fmt.Errorf("init: %w", err)
		}
	}
	if m.dir.ClusterID() != "" {
		return nil // already initialised, whether or not there is a leader now
	}
	if err := m.readiness.wait(ctx); err != nil {
		return fmt.Errorf("initialised, and not ready yet: %w", err)
	}
	return nil
}

func (m *membership) join(ctx context.Context, address string) error {
	return m.joinVia(ctx, address, address)
}

// joinVia joins the cluster of the replica at address. It dials via, which is the same address or an
// IP:PORT that its host name resolves to.
func (m *membership) joinVia(ctx context.Context, address, via string) error {
	ctx, cancel := withDefaultDeadline(ctx)
	defer cancel()
	description, err := m.identifyReplicaAt(ctx, address, via)
	if err != nil {
		return refusef("%w", err)
	}
	clusterID := description.GetClusterId()
	switch own := m.dir.ClusterID(); {
	case description.GetReplicaId() == m.raft.ownID:
		return refusef("%s is this replica: name the cluster port of a member, and the new replica with --server", address)
	case clusterID == "" && own != "":
		return refusef("%s is not a member of a cluster, and this replica is: the new replica must ask, so run %s",
			address, joinCommandForOther(m.options.Peers, address))
	case clusterID == "":
		return refusef("%s is not a member of a cluster either: name the cluster port of a member", address)
	case own != "" && own != clusterID:
		return refusef("this replica belongs to cluster %s, %s to %s; %s",
			own, address, clusterID, adviceForTwoClusters(len(m.raft.members())))
	}
	conn, err := m.network.ConnToAddress(address, via)
	if err == nil {
		m.recordJoinContact(description.GetReplicaId())
		err = m.requestJoinWithRetry(ctx, conn, clusterID)
	}
	if err == nil {
		m.logger.Info("joined a cluster", "cluster", clusterID, "through", address)
	}
	return err
}

// joinCommandForOther returns the command line that makes the replica at address join this one. That
// replica's port for operators is not known. The command assumes that it equals this replica's only if
// both have the same cluster port, and otherwise has a placeholder.
func joinCommandForOther(own *Peers, address string) string {
	host, port, _ := net.SplitHostPort(address)       // The address is valid, since it was dialled.
	_, ownPort, _ := net.SplitHostPort(own.Advertise) // The advertised address was validated with the options.
	operatorPort, explanation := own.OperatorPort, ""
	if port != ownPort || operatorPort == "" {
		operatorPort, explanation = "PORT", " with the new replica's port for operators"
	}
	command := shell.Command("slim-cp cluster join %s --server %s", own.Advertise, net.JoinHostPort(host, operatorPort))
	return `"` + command + `"` + explanation
}

// adviceForTwoClusters returns the remedy for a join between two different clusters. It depends on the
// size of this replica's cluster: a cluster that was made by mistake, on a rebuilt machine, usually has
// a single member.
func adviceForTwoClusters(members int) string {
	if members > 1 {
		return fmt.Sprintf("this cluster has %d members: if the other was made by mistake, keep this replica's data, "+
			"and let the other replica join with an empty data directory", members)
	}
	return "if this replica's cluster was made by mistake, set its data directory aside to let it join"
}

// requestJoinWithRetry repeats requestJoin while the cluster has no leader, for up to
// propose.LeaderTimeout, like other changes.
func (m *membership) requestJoinWithRetry(ctx context.Context, conn *grpc.ClientConn, clusterID string) (err error) {
	waiting, cancel := context.WithTimeout(ctx, propose.LeaderTimeout)
	defer cancel()
	m.leaderWatch.retryUntil(waiting, func() bool {
		err = m.requestJoin(ctx, conn, clusterID)
		return !errors.Is(err, ErrNoLeader) && !errors.Is(err, ErrNotLeader)
	})
	return err
}

// requestJoin sends a Join request to a member of the cluster with the given id.
func (m *membership) requestJoin(ctx context.Context, conn *grpc.ClientConn, clusterID string) (err error) {
	if m.dir.ClusterID() == "" {
		if err := m.beginJoin(ctx, clusterID); err != nil {
			return err
		}
		defer func() {
			if failed := m.endJoin(err); failed != nil {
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
			m.recordJoinContact(response.GetLeaderId())
		}
		return err
	})
	if errors.Is(err, ErrDuplicate) { // another process with this replica id is running, so this one must stop
		m.life.fail(err)
	}
	return err
}

// pendingJoins tracks this replica's Join requests that are in flight.
type pendingJoins struct {
	mu                sync.Mutex
	count             int
	previousClusterID string // the cluster that this replica was joining before the first request
	mayHaveJoined     bool   // true if a request succeeded, or has an unknown outcome
}

// beginJoin stores in the data directory which cluster this replica is about to join. The caller must
// call endJoin after the request.
func (m *membership) beginJoin(ctx context.Context, clusterID string) error {
	if err := m.changeLock.lock(ctx); err != nil {
		return err
	}
	defer m.changeLock.unlock()
	// This replica may know members but no cluster id: a joiner receives Raft's configuration a moment
	// before the id.
	switch own := m.dir.OwnOrJoiningClusterID(); {
	case m.raft.hasNoCluster() || own == clusterID:
	case own != "" && m.dir.ClusterID() == "":
		return refusef("this replica is joining cluster %s", own)
	default:
		return refusef("this replica has initialised a cluster of its own")
	}
	joins := &m.pendingJoins
	joins.mu.Lock()
	defer joins.mu.Unlock()
	before := m.dir.JoiningClusterID()
	if err := m.dir.SetJoiningClusterID(clusterID); err != nil {
		return err
	}
	if joins.count == 0 {
		joins.previousClusterID, joins.mayHaveJoined = before, false
	}
	joins.count++
	return nil
}

// endJoin undoes beginJoin once every pending request was certainly refused, so that this replica may
// join or form another cluster.
func (m *membership) endJoin(outcome error) error {
	joins := &m.pendingJoins
	joins.mu.Lock()
	defer joins.mu.Unlock()
	joins.count--
	joins.mayHaveJoined = joins.mayHaveJoined || outcome == nil || errors.Is(outcome, ErrUnknownOutcome)
	if joins.count > 0 || joins.mayHaveJoined || m.dir.ClusterID() != "" || len(m.raft.members()) > 0 {
		return nil
	}
	return m.dir.SetJoiningClusterID(joins.previousClusterID)
}

// identifyReplicaAt connects to the replica at an address, and returns its answer in the connection's
// handshake, which has its replica id and cluster id.
func (m *membership) identifyReplicaAt(ctx context.Context, address, via string) (*slimcppb.HelloAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	conn, answer, err := m.trust.Port.DialVia(ctx, slimcppb.ConnectionKind_CONNECTION_KIND_RPC, address, via)
	switch {
	case errors.Is(err, peer.ErrWrongCluster), errors.Is(err, peer.ErrNoCluster):
		// A refusal includes the other replica's ids, which is all that is needed.
	case err != nil:
		return nil, err
	default:
		_ = conn.Close()
	}
	return answer, nil
}

// recordJoinContact remembers the replica that a Join request goes to, or the leader that accepted it.
// This replica treats both as members until it has Raft's configuration.
func (m *membership) recordJoinContact(id string) {
	if replicaIDPattern.MatchString(id) {
		m.trust.AddJoinContact(id)
	}
}
