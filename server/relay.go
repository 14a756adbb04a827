package server

import (
	"context"
	"sync"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/southbound/relay"
)

// backgroundRelay runs the relay, through which the leader reaches this replica's nodes. On a lone
// replica it does nothing.
type backgroundRelay struct {
	*relay.Relay
	loneReplica bool
	cancel      context.CancelFunc
	running     sync.WaitGroup
}

func newRelay(s *Server) *backgroundRelay {
	overrides := s.options.Overrides
	return &backgroundRelay{
		loneReplica: s.settings.Cluster == nil,
		cancel:      func() {},
		Relay: relay.New(relay.Options{
			Service: s.nodeService, Peers: relayPeers{Replica: s.replica, server: s}, Logger: s.logger.Named("relay"),
			OrphanTimeout: overrides.OrphanTimeout, OrphanSpread: overrides.OrphanSpread,
		}),
	}
}

// relayPeers adapts the replica to relay.Peers.
type relayPeers struct {
	*cluster.Replica
	server *Server
}

// Corruption implements relay.Peers.
func (p relayPeers) Corruption() string { return p.server.corruptionReason() }

func (r *backgroundRelay) start() {
	if r.loneReplica {
		return
	}
	var ctx context.Context
	ctx, r.cancel = context.WithCancel(context.Background())
	r.running.Go(func() { r.Run(ctx) })
}

func (r *backgroundRelay) stop() {
	r.cancel()
	r.running.Wait()
}
