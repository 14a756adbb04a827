package southbound

import (
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/telemetry/tracing"
)

// traceBatch starts a trace for the node's change that has just been committed: an announcement, a
// withdrawal or a claim.
func (p *sessionProposer) traceBatch(result fsm.Result) {
	switch b := p.inFlight; {
	case p.service.tracer == nil || result.Err != nil:
	case b.linkID != "":
		p.traceChange(result, "claim link", b.linkID, b.arrivedAt)
	case b.changes[0].GetWithdraw():
		p.traceChange(result, "withdraw", b.names[0].String(), b.arrivedAt)
	default:
		p.traceChange(result, "announce", b.names[0].String(), b.arrivedAt)
	}
}

func (p *sessionProposer) traceChange(result fsm.Result, what, subject string, arrived time.Time) {
	change := tracing.Change{ClusterID: p.service.store.View().ClusterID(), Index: result.Index, Node: p.registration.nodeID}
	p.service.tracer.Committed(change, what, subject, arrived)
}
