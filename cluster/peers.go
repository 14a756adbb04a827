package cluster

import (
	"context"

	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/cluster/internal/rpcnet"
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

func (r *Replica) openNetwork(peers *Peers) *rpcnet.Network {
	r.port = peer.NewPort(peer.Options{
		Listener:      peers.Listener,
		ServerTLS:     peers.ServerTLS,
		ClientTLS:     peers.ClientTLS,
		Dial:          peers.Dial,
		Hello:         r.hello,
		LastIndex:     r.gate.LastIndex,
		Admit:         r.admit,
		Keys:          r.keys,
		AdmitUnproven: r.admitUnproven,
		Refused:       r.refused,
		Certificate:   r.certificates.judge,
		Met:           r.met,
		MaxHandshakes: peers.MaxHandshakes,
		Logger:        r.logger.Named("port"),
	})
	return rpcnet.New(rpcnet.Options{
		Port: r.port, Trust: trusting{r}, Cluster: r.dir.OwnCluster, Dial: r.dial, Memory: peers.Memory, MaxHandshakes: peers.MaxHandshakes, Logger: r.logger,
	})
}

type trusting struct{ r *Replica }

func (t trusting) IsMember(hello *slimcppb.Hello) bool  { return t.r.isMember(hello) }
func (t trusting) SendsLong(hello *slimcppb.Hello) bool { return t.r.sendsLong(hello) }
