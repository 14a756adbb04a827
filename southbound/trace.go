package southbound

import (
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/tracing"
)

// traceBatch begins the trace of the batch in flight, which is committed.
func (p *proposals) traceBatch(result fsm.Result) {
	switch b := p.inFlight; {
	case p.service.tracer == nil || result.Err != nil:
	case b.linkID != "":
		p.trace(result, "claim link", b.linkID, b.arrived)
	case b.changes[0].GetWithdraw():
		p.trace(result, "withdraw", b.names[0].String(), b.arrived)
	default:
		p.trace(result, "announce", b.names[0].String(), b.arrived)
	}
}

func (p *proposals) trace(result fsm.Result, what, subject string, arrived time.Time) {
	change := tracing.Change{ClusterID: p.service.store.View().ClusterID(), Index: result.Index, Node: p.registration.nodeID}
	p.service.tracer.Committed(change, what, subject, arrived)
}
