package server

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/budget"
	"github.com/slim-cp/slim-cp/internal/sleep"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// countersInterval is how often the log gets the counters.
const countersInterval = time.Hour

// portCounters is what the cluster's status shows of the listeners.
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

// logCounters leaves the counters in the log while they change, and at the end.
func (s *Server) logCounters(ctx context.Context) {
	counters := func() [3]string {
		return [3]string{fmt.Sprintf("%+v", s.nodeConns.Counters()), fmt.Sprintf("%+v", s.operatorConns.Counters()), fmt.Sprintf("%+v", s.nodes.Stats())}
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

// watchOperators says when operators use up their connections: those beyond the limit
// wait, and nobody would know why.
func watchOperators(ctx context.Context, conns *budget.Connections, limit int, logger hclog.Logger) {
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
