package cluster

import (
	"context"
	"crypto/x509"

	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/cluster/internal/rpcnet"
	"github.com/slim-cp/slim-cp/cluster/internal/trust"
	"github.com/slim-cp/slim-cp/cluster/peer"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// WaitConnected waits until a connection stands, for at most one attempt: what is
// called on one that does not stand surely did not arrive. The error is ErrNoLeader, or
// ErrShutdown if the connection was closed.
func WaitConnected(ctx context.Context, conn *grpc.ClientConn) error {
	return rpcnet.WaitConnected(ctx, conn)
}

// CallerReplica returns the id of the replica that made a call on the cluster port.
func CallerReplica(ctx context.Context) string { return rpcnet.CallerReplica(ctx) }

func (r *Replica) openNetwork(peers *Peers) (err error) {
	r.trust, err = trust.Open(trust.Options{
		BootID: r.bootID, Advertise: peers.Advertise, Version: r.options.Version, Join: peers.Join,
		Dir: r.dir, Store: r.store, Gate: r.gate, LeaderKnown: r.LeaderKnown, Stop: r.life.dismiss, Logger: r.logger,
	}, peer.Options{
		Listener: peers.Listener, ServerTLS: peers.ServerTLS, ClientTLS: peers.ClientTLS, Dial: peers.Dial,
		Certificate: r.certificates.Judge, MaxHandshakes: peers.MaxHandshakes, Logger: r.logger.Named("port"),
	})
	if err != nil {
		return err
	}
	r.dials.trust, r.dials.gate = r.trust, r.gate
	r.network = rpcnet.New(rpcnet.Options{
		Port: r.trust.Port, Trust: r.trust, Cluster: r.dir.OwnCluster, Dial: r.dials.dial, Memory: peers.Memory, MaxHandshakes: peers.MaxHandshakes, Logger: r.logger,
	})
	return nil
}

// CheckCertificate says why the others would refuse this replica for the names in a
// certificate, nil if they would not.
func (r *Replica) CheckCertificate(leaf *x509.Certificate) error {
	return r.certificates.Check(leaf)
}

// followKeys keeps the membership keys up to date. On a full disk the replica goes on with
// those that it has reported, and tries again with the next entry.
func (r *Replica) followKeys() {
	if r.trust == nil {
		return
	}
	if err := r.trust.Keys.Follow(r.store.View()); err != nil {
		r.repeated.Warn("could not save the membership keys", "error", err)
	}
}

// tellWentBack has a replica that has lost entries leave Raft.
func (r *Replica) tellWentBack(id, reason string, must uint64) {
	r.life.calls.run(func() {
		if err := sendVerdict(r.life.ctx, r.network, id, &slimcppb.CorruptionNoticeRequest{Reason: reason, ConfirmedIndex: must}); err != nil {
			r.logger.Warn("could not notify a replica that has lost entries", "replica", id, "error", err)
		}
	})
}
