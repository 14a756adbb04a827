package server

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/internal/network/budget"
	"github.com/slim-cp/slim-cp/internal/sleep"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// countersInterval is how often the connection counters are logged.
const countersInterval = time.Hour

// portCounters returns the connection counters of the listeners, for the cluster's status.
func (s *Server) portCounters() *slimcppb.PortCounters {
	return &slimcppb.PortCounters{Nodes: connectionCounters(s.nodeConns), Operators: connectionCounters(s.operatorConns)}
}

func connectionCounters(conns *budget.Connections) *slimcppb.ConnectionCounters {
	counted := conns.Counters()
	return &slimcppb.ConnectionCounters{
		Open: uint64(counted.Open), UnfinishedBytes: uint64(counted.Unfinished),
		ClosedIdle: counted.Idle, ClosedTooMuch: counted.TooMuch, Held: counted.Held, Full: counted.Full,
	}
}

// logCounters logs the counters every countersInterval and when the context ends, if they have changed.
func (s *Server) logCounters(ctx context.Context) {
	counters := func() [3]string {
		return [3]string{fmt.Sprintf("%+v", s.nodeConns.Counters()), fmt.Sprintf("%+v", s.operatorConns.Counters()), fmt.Sprintf("%+v", s.nodeService.Stats())}
	}
	last := counters()
	logChange := func() {
		if now := counters(); now != last {
			last = now
			s.logger.Info("counters", "nodes", now[0], "operators", now[1], "southbound", now[2])
		}
	}
	sleep.Every(ctx, countersInterval, logChange)
	logChange()
}

// watchOperatorConns logs a warning when operators use nearly all their connections. Connections beyond
// the limit wait, and nothing else would show why.
func watchOperatorConns(ctx context.Context, conns *budget.Connections, limit int, logger hclog.Logger) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-conns.Changed():
		}
		if conns.Full() {
			logger.Warn("operators use nearly all of their connections: those beyond the limit wait until others end",
				"open", conns.Counters().Open, "limit", limit)
		}
	}
}
