package server

import (
	"context"
	"sync"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/southbound/relay"
)

// backgroundRelay lets the leader reach the nodes of this replica. A lone replica's
// does nothing.
type backgroundRelay struct {
	*relay.Relay
	alone   bool
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func newRelay(s *Server) *backgroundRelay {
	overrides := s.options.Overrides
	return &backgroundRelay{
		alone:  s.settings.Cluster == nil,
		cancel: func() {},
		Relay: relay.New(relay.Options{
			Service: s.nodes, Peers: peers{Replica: s.replica, server: s}, Logger: s.logger.Named("relay"),
			OrphanTimeout: overrides.OrphanTimeout, OrphanSpread: overrides.OrphanSpread,
		}),
	}
}

// peers is the replica as the relay sees it.
type peers struct {
	*cluster.Replica
	server *Server
}

// Corruption implements relay.Peers.
func (p peers) Corruption() string { return p.server.corruption() }

func (r *backgroundRelay) start() {
	if r.alone {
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
