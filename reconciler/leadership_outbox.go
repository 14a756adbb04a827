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

// outgoing is a proposal of the leadership's work.
type outgoing struct {
	command *slimcppb.Command
	// done, if set, is called once with the outcome, unless the leadership ends
	// first.
	done func(fsm.Result, error)
}

// outbox gathers proposals for a window and makes them together. What waits in
// it is bounded by the drivers, each of which waits for its own proposal.
type outbox struct {
	view    func() *fsm.View
	propose func(context.Context, *slimcppb.Command) (fsm.Result, error)

	ready chan struct{} // holds a token while something waits
	slots chan struct{}

	mu      sync.Mutex
	waiting []outgoing
}

// send hands a proposal over. It does not block.
func (o *outbox) send(proposal outgoing) {
	if proposal.command.Generation == 0 { // of the view by which it was decided
		proposal.command.Generation = o.view().Generation()
	}
	o.mu.Lock()
	o.waiting = append(o.waiting, proposal)
	o.mu.Unlock()
	sleep.Wake(o.ready)
}

// run proposes until the context ends and every proposal under way has.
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
			case o.slots <- struct{}{}:
			}
			// The replica puts proposals that wait at the same time into one entry.
			underWay.Go(func() {
				defer func() { <-o.slots }()
				if result, err := o.propose(ctx, proposal.command); proposal.done != nil {
					proposal.done(result, err)
				}
			})
		}
	}
}
