package reconciler

import (
	"context"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// outboxWindow is how long a proposal waits for others, so that many nodes
	// share a log entry (protocol C8).
	outboxWindow = 10 * time.Millisecond
	// outboxParallel bounds the proposals under way.
	outboxParallel = 512
)

// queuedProposal is a command that waits in the outbox.
type queuedProposal struct {
	command *slimcppb.Command
	// done, if set, is called once with the outcome, unless the leadership ends
	// first.
	done func(fsm.Result, error)
}

// outbox collects the leadership's proposals for outboxWindow, and then proposes them together. Its
// queue needs no limit, since each driver waits for its own proposal.
type outbox struct {
	view    func() *fsm.View
	propose func(context.Context, *slimcppb.Command) (fsm.Result, error)

	ready     chan struct{} // has a token while a proposal waits
	semaphore chan struct{}

	mu      sync.Mutex
	waiting []queuedProposal
}

// send queues a proposal. It does not block.
func (o *outbox) send(proposal queuedProposal) {
	if proposal.command.Generation == 0 { // Use the generation of the state on which the command was decided.
		proposal.command.Generation = o.view().Generation()
	}
	o.mu.Lock()
	o.waiting = append(o.waiting, proposal)
	o.mu.Unlock()
	sleep.Wake(o.ready)
}

// run proposes the queued commands until the context ends, and then waits for the proposals under way.
func (o *outbox) run(ctx context.Context) {
	var underWay sync.WaitGroup
	defer underWay.Wait()
	for {
		select {
		case <-ctx.Done():
			return
		case <-o.ready:
		}
		if !sleep.For(ctx, outboxWindow) {
			return
		}
		o.mu.Lock()
		gathered := o.waiting
		o.waiting = nil
		o.mu.Unlock()
		for _, proposal := range gathered {
			select {
			case <-ctx.Done():
				return
			case o.semaphore <- struct{}{}:
			}
			// The replica puts proposals that wait at the same time into one entry.
			underWay.Go(func() {
				defer func() { <-o.semaphore }()
				if result, err := o.propose(ctx, proposal.command); proposal.done != nil {
					proposal.done(result, err)
				}
			})
		}
	}
}
