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

// promiseTimeout is how long a replica waits for the one that it promised to let form
// the cluster.
const promiseTimeout = 15 * time.Second

// promise is a promise not to form a cluster, so that of several replicas that
// start together one does.
type promise struct {
	replicaID string
	until     time.Time
}

// promise grants the request of another replica to form the cluster, unless this
// one is in one or has promised that to somebody else.
func (m *membership) promise(ctx context.Context, request *slimcppb.BootstrapPromiseRequest) (granted bool, reason string) {
	if err := m.changes.lock(ctx); err != nil {
		return false, err.Error()
	}
	defer m.changes.unlock()
	if !replicaID.MatchString(request.GetReplicaId()) {
		return false, fmt.Sprintf("%.100q is not a replica id", request.GetReplicaId())
	}
	now := time.Now()
	switch held := m.promised; {
	case m.dir.OwnCluster() != "" || len(m.raft.members()) > 0:
		return false, fmt.Sprintf("%s is a member of a cluster", m.raft.ownID)
	case int(request.GetBootstrapExpect()) != m.options.Peers.BootstrapExpect:
		return false, fmt.Sprintf("%s expects %d replicas", m.raft.ownID, m.options.Peers.BootstrapExpect)
	case held.replicaID != "" && held.replicaID != request.GetReplicaId() && now.Before(held.until):
		return false, fmt.Sprintf("%s waits for %s", m.raft.ownID, held.replicaID)
	}
	m.promised = promise{replicaID: request.GetReplicaId(), until: now.Add(promiseTimeout)}
	return true, ""
}

// automaticBootstrap forms or joins a cluster by what the configuration says. One
// goroutine uses it.
type automaticBootstrap struct {
	*membership
	waits hclog.Logger // limited: it tries every few seconds, for hours if need be
	// obstacles gets what stood in the way of the last attempt, for the status.
	obstacles *atomic.Pointer[joinObstacles]
}

// joinObstacles say which replicas of the join list did not answer, or did not let this one join.
type joinObstacles []string

// waiting says what a replica that is not a member waits for, "" if it waits for an operator.
func waiting(peers *Peers, obstacles *joinObstacles) string {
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

// try looks for a cluster to join, else, with bootstrap_expect, for enough
// replicas to form one. Names are resolved each time. It never forms a cluster
// where there is state, or where one of the others is a member: that would leave
// two (hashicorp/raft#122, seaweedfs/seaweedfs#10880).
func (u *automaticBootstrap) try(ctx context.Context) {
	if len(u.options.Peers.Join) == 0 {
		return
	}
	others := map[string]joinTarget{} // by replica id
	met := false                      // a member of a cluster
	var found joinObstacles
	defer u.obstacles.Store(&found)
	for _, to := range u.targets(ctx) {
		address := to.via
		description, err := u.describeAddress(ctx, to.address, to.via)
		switch {
		case err != nil:
			u.waits.Info("waiting for a cluster: no answer", "address", address, "error", err)
			found = append(found, fmt.Sprintf("%s does not answer (%v)", address, err))
		case description.GetReplicaId() == u.raft.ownID:
		case description.GetClusterId() != "":
			met = true
			if err := u.joinVia(ctx, to.address, to.via); err != nil {
				u.waits.Info("waiting for a cluster: cannot join", "address", address, "error", err)
				found = append(found, fmt.Sprintf("it cannot join the cluster of %s (%v)", address, err))
				continue
			}
			return
		default:
			others[description.GetReplicaId()] = to
		}
	}
	expect := u.options.Peers.BootstrapExpect
	if met || u.dir.OwnCluster() != "" || expect == 0 || !u.first(others) {
		return
	}
	if len(others)+1 < expect {
		u.waits.Info("waiting for a cluster: too few replicas", "found", len(others)+1, "expected", expect)
		return
	}
	u.form(ctx, others)
}

// joinTarget is an address of the join list, and what is dialled for it.
type joinTarget struct{ address, via string }

// targets returns where replicas may be. If the join list is shorter than bootstrap_expect, a
// name has to stand for several of them, so each of its IP addresses is asked.
func (u *automaticBootstrap) targets(ctx context.Context) (all []joinTarget) {
	const maxAddresses = 32 // of one name
	peers, lookup := u.options.Peers, u.options.lookup
	if lookup == nil && peers.Dial == nil {
		lookup = net.DefaultResolver.LookupHost
	}
	for _, address := range peers.Join {
		var found []string
		host, port, err := net.SplitHostPort(address)
		if err == nil && lookup != nil && len(peers.Join) < peers.BootstrapExpect {
			ctx, cancel := context.WithTimeout(ctx, reachTimeout)
			found, _ = lookup(ctx, host) // The dial says what is wrong with the name.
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

// first reports whether this replica's id is the smallest: only that one forms
// the cluster, so that the others need not give way.
func (u *automaticBootstrap) first(others map[string]joinTarget) bool {
	for id := range others {
		if id < u.raft.ownID {
			return false
		}
	}
	return true
}

// form makes this replica the first member once all the others have promised to
// wait for it. They join it then.
func (u *automaticBootstrap) form(ctx context.Context, others map[string]joinTarget) {
	request := &slimcppb.BootstrapPromiseRequest{ReplicaId: u.raft.ownID, BootstrapExpect: uint32(u.options.Peers.BootstrapExpect)}
	if granted, reason := u.promise(ctx, request); !granted {
		u.waits.Info("waiting for a cluster: this replica does not form one", "reason", reason)
		return
	}
	for id, to := range others {
		ctx, cancel := context.WithTimeout(ctx, reachTimeout)
		conn, err := u.network.ConnVia(to.address, to.via)
		var response *slimcppb.BootstrapPromiseResponse
		if err == nil {
			response, err = slimcppb.NewReplicaServiceClient(conn).Pledge(ctx, request)
		}
		cancel()
		if err != nil || !response.GetGranted() {
			u.waits.Info("waiting for a cluster: another replica forms one, or does not answer", "replica", id, "reason", peer.Shorten(response.GetReason()), "error", err)
			return
		}
	}
	ctx, cancel := context.WithTimeout(ctx, promiseTimeout/2)
	defer cancel()
	if err := u.bootstrap(ctx); err != nil {
		u.waits.Info("waiting for a cluster: cannot form one", "error", err)
	}
}
