package cluster

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/cluster/peer"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// promiseTimeout is how long a replica keeps its promise to let another replica form the cluster.
const promiseTimeout = 15 * time.Second

// bootstrapPromise is this replica's promise to another replica not to form a cluster itself. It
// ensures that only one of several replicas that start together forms one.
type bootstrapPromise struct {
	replicaID string
	expiresAt time.Time
}

// grantBootstrapPromise promises the requesting replica that this one will not form a cluster, so that
// the requester can. It refuses if this replica is in a cluster, expects another number of replicas, or
// has given the promise to a third replica.
func (m *membership) grantBootstrapPromise(ctx context.Context, request *slimcppb.BootstrapPromiseRequest) (granted bool, reason string) {
	if err := m.changeLock.lock(ctx); err != nil {
		return false, err.Error()
	}
	defer m.changeLock.unlock()
	if !replicaIDPattern.MatchString(request.GetReplicaId()) {
		return false, fmt.Sprintf("%.100q is not a replica id", request.GetReplicaId())
	}
	now := time.Now()
	switch given := m.bootstrapPromise; {
	case m.dir.OwnOrJoiningClusterID() != "" || len(m.raft.members()) > 0:
		return false, fmt.Sprintf("%s is a member of a cluster", m.raft.ownID)
	case int(request.GetBootstrapExpect()) != m.options.Peers.BootstrapExpect:
		return false, fmt.Sprintf("%s expects %d replicas", m.raft.ownID, m.options.Peers.BootstrapExpect)
	case given.replicaID != "" && given.replicaID != request.GetReplicaId() && now.Before(given.expiresAt):
		return false, fmt.Sprintf("%s waits for %s", m.raft.ownID, given.replicaID)
	}
	m.bootstrapPromise = bootstrapPromise{replicaID: request.GetReplicaId(), expiresAt: now.Add(promiseTimeout)}
	return true, ""
}

// automaticBootstrap forms or joins a cluster according to the configuration. Only one goroutine uses it.
type automaticBootstrap struct {
	*membership
	waitLogger hclog.Logger // rate-limited, since attempts may repeat for hours
	// joinObstacles receives the reasons why the last attempt failed, for the status.
	joinObstacles *atomic.Pointer[joinObstacles]
}

// joinObstacles has one message for each replica of the join list that did not answer, or did not let
// this replica join.
type joinObstacles []string

// describeJoinWait returns the status text that explains what this replica, which is not a member yet,
// is waiting for. It returns "" if there is no join list, so that only an operator can add the replica.
func describeJoinWait(peers *Peers, obstacles *joinObstacles) string {
	if len(peers.Join) == 0 {
		return ""
	}
	parts := []string{"it joins as soon as a replica of cluster.join is a member of one"}
	if peers.BootstrapExpect > 0 {
		parts[0] = fmt.Sprintf("it forms one as soon as %d replicas answer, or joins the one that they have", peers.BootstrapExpect)
	}
	if obstacles != nil {
		parts = append(parts, *obstacles...)
	}
	if peers.BootstrapExpect == 0 && (len(parts) == 1 || !peers.StrictInit) {
		parts = append(parts, `if there is no cluster yet, "slim-cp cluster init" makes one`)
	}
	return peer.Shorten(strings.Join(parts, "; "))
}

// tryJoinOrForm makes one attempt to join a cluster through the join list or else, with
// bootstrap_expect, to form one. Host names are resolved on each attempt. It never forms a cluster if
// this replica has state, or another replica is already a member, since that would make two clusters
// (hashicorp/raft#122, seaweedfs/seaweedfs#10880).
func (u *automaticBootstrap) tryJoinOrForm(ctx context.Context) {
	if len(u.options.Peers.Join) == 0 {
		u.acceptInvitation(ctx)
		return
	}
	others := map[string]joinTarget{} // by replica id
	met := false                      // true if some replica is already a member of a cluster
	var found joinObstacles
	defer u.joinObstacles.Store(&found)
	for _, to := range u.resolveJoinTargets(ctx) {
		address := to.dialAddress
		description, err := u.identifyReplicaAt(ctx, to.address, to.dialAddress)
		switch {
		case err != nil:
			u.waitLogger.Info("waiting for a cluster: no answer", "address", address, "error", err)
			found = append(found, fmt.Sprintf("%s does not answer (%v)", address, err))
		case description.GetReplicaId() == u.raft.ownID:
		case description.GetClusterId() != "":
			met = true
			if err := u.joinVia(ctx, to.address, to.dialAddress); err != nil {
				u.waitLogger.Info("waiting for a cluster: cannot join", "address", address, "error", err)
				found = append(found, fmt.Sprintf("it cannot join the cluster of %s (%v)", address, err))
				continue
			}
			return
		default:
			others[description.GetReplicaId()] = to
		}
	}
	expect := u.options.Peers.BootstrapExpect
	if met || u.dir.OwnOrJoiningClusterID() != "" || expect == 0 || !u.hasSmallestID(others) {
		return
	}
	if len(others)+1 < expect {
		u.waitLogger.Info("waiting for a cluster: too few replicas", "found", len(others)+1, "expected", expect)
		return
	}
	u.formCluster(ctx, others)
}

// acceptInvitation joins through a member that awaits this replica after a repair, if there is one. Without
// a join list, nothing else tells a replica that has lost its whole directory where its cluster is.
func (u *automaticBootstrap) acceptInvitation(ctx context.Context) {
	if address := u.trust.TakeInvitation(); address != "" {
		if err := u.join(ctx, address); err != nil {
			u.waitLogger.Info("waiting for a cluster: cannot join", "address", address, "error", err)
		}
	}
}

// joinTarget is an address of the join list, and the address to dial for it: the same, or one of the IP
// addresses of its host name.
type joinTarget struct{ address, dialAddress string }

// resolveJoinTargets returns the addresses at which to look for replicas. If the join list is shorter
// than bootstrap_expect, a host name must stand for several replicas, so each of its IP addresses
// becomes a target.
func (u *automaticBootstrap) resolveJoinTargets(ctx context.Context) (all []joinTarget) {
	const maxAddresses = 32 // per host name
	peers, lookup := u.options.Peers, u.options.lookupHost
	if lookup == nil && peers.Dial == nil {
		lookup = net.DefaultResolver.LookupHost
	}
	for _, address := range peers.Join {
		var found []string
		host, port, err := net.SplitHostPort(address)
		if err == nil && lookup != nil && len(peers.Join) < peers.BootstrapExpect {
			ctx, cancel := context.WithTimeout(ctx, reachTimeout)
			found, _ = lookup(ctx, host) // If the lookup fails, the dial reports the error.
			cancel()
		}
		if len(found) < 2 {
			all = append(all, joinTarget{address, address})
			continue
		}
		for _, ip := range found[:min(len(found), maxAddresses)] {
			all = append(all, joinTarget{address, net.JoinHostPort(ip, port)})
		}
	}
	return all
}

// hasSmallestID reports whether this replica's id is smaller than all others. Only that replica forms
// the cluster, so that attempts do not compete.
func (u *automaticBootstrap) hasSmallestID(others map[string]joinTarget) bool {
	for id := range others {
		if id < u.raft.ownID {
			return false
		}
	}
	return true
}

// formCluster makes this replica the first member, once all other replicas have promised to wait for
// it. They join afterwards.
func (u *automaticBootstrap) formCluster(ctx context.Context, others map[string]joinTarget) {
	request := &slimcppb.BootstrapPromiseRequest{ReplicaId: u.raft.ownID, BootstrapExpect: uint32(u.options.Peers.BootstrapExpect)}
	if granted, reason := u.grantBootstrapPromise(ctx, request); !granted {
		u.waitLogger.Info("waiting for a cluster: this replica does not form one", "reason", reason)
		return
	}
	for id, to := range others {
		ctx, cancel := context.WithTimeout(ctx, reachTimeout)
		conn, err := u.network.ConnToAddress(to.address, to.dialAddress)
		var response *slimcppb.BootstrapPromiseResponse
		if err == nil {
			response, err = slimcppb.NewReplicaServiceClient(conn).Pledge(ctx, request)
		}
		cancel()
		if err != nil || !response.GetGranted() {
			u.waitLogger.Info("waiting for a cluster: another replica forms one, or does not answer", "replica", id, "reason", peer.Shorten(response.GetReason()), "error", err)
			return
		}
	}
	ctx, cancel := context.WithTimeout(ctx, promiseTimeout/2)
	defer cancel()
	if err := u.bootstrap(ctx); err != nil {
		u.waitLogger.Info("waiting for a cluster: cannot form one", "error", err)
	}
}
