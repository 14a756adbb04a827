package cluster

import (
	"context"
	"crypto/x509"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/cluster/internal/propose"
	"github.com/slim-cp/slim-cp/cluster/internal/raftnet"
	"github.com/slim-cp/slim-cp/cluster/internal/rpcnet"
	"github.com/slim-cp/slim-cp/cluster/internal/trust"
	"github.com/slim-cp/slim-cp/cluster/peer"
	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// network is a replica's end of the cluster port: port, or alone.
type network interface {
	connector
	Register(func(grpc.ServiceRegistrar))
	Serve()
	StopServing()
	Close() error
	Alarm() string
}

// port is the cluster port of one of several replicas.
type port struct {
	*rpcnet.Network
	trust *trust.Trust
	gate  *raftnet.Gate
}

func (p *port) Alarm() string { return p.gate.Alarm() }

// openPort opens the cluster port. Raft does not run yet.
func (r *Replica) openPort(peers *Peers) (*port, error) {
	if err := r.certificates.CheckOwn(peers.ClientTLS); err != nil {
		return nil, err
	}
	p := &port{}
	p.gate = raftnet.NewGate(raftnet.GateOptions{
		Advertise: peers.Advertise, Heartbeat: r.options.Timings.Heartbeat, Store: r.store, Dir: r.dir, Done: r.Done(), Logger: r.logger.Named("gate"),
		TellWentBack: func(id, reason string, must uint64) {
			r.life.calls.run(func() {
				if err := sendVerdict(r.life.ctx, p, id, &slimcppb.CorruptionNoticeRequest{Reason: reason, ConfirmedIndex: must}); err != nil {
					r.logger.Warn("could not notify a replica that has lost entries", "replica", id, "error", err)
				}
			})
		},
	})
	var err error
	p.trust, err = trust.Open(trust.Options{
		BootID: r.bootID, Advertise: peers.Advertise, Version: r.options.Version, Join: peers.Join,
		Dir: r.dir, Store: r.store, Gate: p.gate, LeaderKnown: r.LeaderKnown, Stop: r.life.dismiss, Logger: r.logger,
	}, peer.Options{
		Listener: peers.Listener, ServerTLS: peers.ServerTLS, ClientTLS: peers.ClientTLS, Dial: peers.Dial,
		Certificate: r.certificates.Judge, MaxHandshakes: peers.MaxHandshakes, Logger: r.logger.Named("port"),
	})
	if err != nil {
		return nil, err
	}
	r.dials.trust, r.dials.gate = p.trust, p.gate
	p.Network = rpcnet.New(rpcnet.Options{
		Port: p.trust.Port, Trust: p.trust, Cluster: r.dir.OwnCluster, Dial: r.dials.dial, Memory: peers.Memory, MaxHandshakes: peers.MaxHandshakes, Logger: r.logger,
	})
	return p, nil
}

// startAmongPeers starts Raft and the parts of one of several replicas. One that is new
// waits to be told what it is part of.
func (r *Replica) startAmongPeers(config *raft.Config) error {
	peers, without := r.options.Peers, r.options.without
	p, err := r.openPort(peers)
	if err != nil {
		return err
	}
	r.network = p
	r.store.SetCheckpointHandler(func(state *fsm.Snapshot) { r.hashes.take(state, &r.life.calls) })
	transport, candidacy := raftnet.New(raftnet.Options{
		Listener: p.trust.Port.Raft(), Dial: r.dials.dial, Gate: p.gate, MaxHandshakes: peers.MaxHandshakes, Logger: config.Logger,
		FastHeartbeats: without.mainLoopHeartbeats, Pipeline: without.singleFlight,
	})
	if wrap := r.options.wrapTransport; wrap != nil {
		transport = wrap(transport)
	}
	// On a full disk the replica goes on with the keys that it has reported, and tries again with the next entry.
	followKeys := func() {
		if err := p.trust.Keys.Follow(r.store.View()); err != nil {
			r.repeated.Warn("could not save the membership keys", "error", err)
		}
	}
	if err := r.startRaft(config, raftSetup{transport: transport, cached: cachedEntries, changed: followKeys, started: p.gate.Start}); err != nil {
		return err
	}

	voters := &majority{toLeader: r.toLeader, life: r.life, byLibrary: without.readConfirmation}
	voters.index = verification{calls: &r.life.calls, verify: voters.askReadIndex}
	r.assemble(voters)
	members := &membership{
		raft: r.raft, leaders: r.leaders, toLeader: r.toLeader, store: r.store, dir: r.dir, life: r.life, leader: r.leader, readiness: r.readiness,
		survey: r.survey, trust: p.trust, network: p.Network, dials: &r.dials, options: r.options, bootID: r.bootID,
		logger: r.logger, repeated: r.repeated, changes: r.changes, refused: map[string]uint64{}, obstacles: &r.obstacles,
	}
	recorder := &recorder{
		store: r.store, dir: r.dir, keys: p.trust.Keys, peers: peers, life: r.life,
		own: r.ownRecord, propose: r.Propose, snapshot: r.Snapshot, repeated: r.repeated,
	}
	r.proposals, r.members = propose.NewRouter(r.leader.proposer, r.toLeader), members
	p.RegisterReplica(service{
		raft: r.raft, leader: r.leader, reads: r.reads, members: members, gate: p.gate, dir: r.dir, life: r.life, describe: r.describe,
	})
	early := r.newEarlyElections(p, candidacy)
	r.earlyElections = early.Begun

	r.startWork(followers{memberChanges: members, gate: p.gate, verification: &r.reads.verification, survey: r.survey},
		func(ctx context.Context) { members.keepMembership(ctx, recorder, r.adoptCluster) },
		func(ctx context.Context) { r.readiness.catchUp(ctx, r.reads.indexToWaitFor) },
		func(ctx context.Context) { r.dials.watch(ctx, r.raft) },
		func(ctx context.Context) { keepVotersConnected(ctx, r.raft, p.Network, r.store) },
		early.Run, r.health.watchProgress, r.health.watchCalls, r.quorum.watch)
	for _, work := range []func(context.Context, uint64){members.denyRemoved, members.runAutopilot, members.keepAddress, r.checkpoints.run} {
		r.LeadWith(work)
	}
	return nil
}

// ServePeers begins to answer the other replicas. Services for them were
// registered with RegisterPeerService before. A lone replica does nothing.
func (r *Replica) ServePeers() { r.network.Serve() }

// RegisterPeerService adds a service to the cluster port, for other replicas
// only. It must come before ServePeers. A lone replica does nothing.
func (r *Replica) RegisterPeerService(register func(grpc.ServiceRegistrar)) {
	r.network.Register(register)
}

// WaitConnected waits until a connection stands, for at most one attempt: what is
// called on one that does not stand surely did not arrive. The error is ErrNoLeader, or
// ErrShutdown if the connection was closed.
func WaitConnected(ctx context.Context, conn *grpc.ClientConn) error {
	return rpcnet.WaitConnected(ctx, conn)
}

// CallerReplica returns the id of the replica that made a call on the cluster port.
func CallerReplica(ctx context.Context) string { return rpcnet.CallerReplica(ctx) }

// CheckCertificate says why the others would refuse this replica for the names in a
// certificate, nil if they would not.
func (r *Replica) CheckCertificate(leaf *x509.Certificate) error {
	return r.certificates.Check(leaf)
}
