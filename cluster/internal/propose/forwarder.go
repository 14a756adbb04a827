package propose

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/cluster/internal/errs"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// forwardTimeout is the timeout of one call that forwards a batch to the leader.
	forwardTimeout = 10 * time.Second
	// maxBatchesInFlight is how many forwarded batches may be in flight at a time. Proposals that
	// arrive meanwhile are collected for the next batch.
	maxBatchesInFlight = 2
)

// forwarder sends a follower's proposals to the leader, in batches. Each proposal is sent at most once,
// since a call that failed in transit may have taken effect (rqlite/rqlite#1624).
type forwarder struct {
	callLeader func(ctx context.Context, call func(context.Context, *grpc.ClientConn) error) error // runs call with a connection to the leader: see Leader.Call

	batchPermits chan struct{}
	queue        *queue
	ctx          context.Context // cancelled by stop
	cancel       context.CancelFunc
	running      sync.WaitGroup
}

func newForwarder(callLeader func(context.Context, func(context.Context, *grpc.ClientConn) error) error) *forwarder {
	f := &forwarder{callLeader: callLeader, batchPermits: make(chan struct{}, maxBatchesInFlight), queue: newQueue()}
	f.ctx, f.cancel = context.WithCancel(context.Background())
	f.running.Go(f.run)
	return f
}

// forwardAndWait sends a proposal and waits for its outcome.
func (f *forwarder) forwardAndWait(ctx context.Context, waiting *proposal) outcome {
	if err := f.queue.add(waiting); err != nil {
		return outcome{err: err}
	}
	select {
	case out := <-waiting.done:
		return out
	case <-ctx.Done():
		out, _ := f.queue.stopWaiting(waiting, fmt.Errorf("no answer in time: %w", ctx.Err()))
		return out
	}
}

// stop refuses further proposals and all queued ones. It cancels the calls in flight, whose outcome is
// then unknown.
func (f *forwarder) stop(cause error) {
	f.queue.close(cause)
	f.cancel()
	f.running.Wait()
}

func (f *forwarder) run() {
	for {
		select {
		case f.batchPermits <- struct{}{}:
		case <-f.ctx.Done():
			return
		}
		batch := f.queue.nextBatch()
		if batch == nil {
			return
		}
		f.running.Go(func() {
			f.sendBatch(batch)
			<-f.batchPermits
		})
	}
}

// sendBatch forwards a batch to the leader, and delivers each proposal's outcome.
func (f *forwarder) sendBatch(batch []*proposal) {
	ctx, cancel := context.WithTimeout(f.ctx, forwardTimeout)
	defer cancel()
	request := &slimcppb.ProposeRequest{Commands: make([][]byte, len(batch))}
	for i, waiting := range batch {
		request.Commands[i] = waiting.encoded
	}
	var response *slimcppb.ProposeResponse
	err := f.callLeader(ctx, func(ctx context.Context, conn *grpc.ClientConn) (err error) {
		response, err = slimcppb.NewReplicaServiceClient(conn).Propose(ctx, request)
		if err == nil && len(response.GetOutcomes()) != len(batch) {
			err = errors.New("the leader answered in part")
		}
		if err != nil {
			err = &errs.UnknownOutcomeError{Cause: err}
		}
		return err
	})
	for i, waiting := range batch {
		if err != nil {
			waiting.done <- outcome{err: err}
		} else {
			waiting.done <- outcomeFromProto(response.GetOutcomes()[i])
		}
	}
}

// HandleForwarded proposes the commands that a follower has forwarded. A replica that does not lead
// refuses them, so a command travels one hop at most.
func (p *Proposer) HandleForwarded(ctx context.Context, request *slimcppb.ProposeRequest) (*slimcppb.ProposeResponse, error) {
	outcomes := make([]*slimcppb.Outcome, len(request.GetCommands()))
	if len(outcomes) > MaxEntryCommands {
		return nil, status.Errorf(codes.InvalidArgument, "%d commands, at most %d are accepted", len(outcomes), MaxEntryCommands)
	}
	waiting := make([]*proposal, len(outcomes))
	for i, encoded := range request.GetCommands() {
		err := p.checkLeading()
		if err == nil {
			err = p.checkForwarded(encoded)
		}
		if err == nil {
			waiting[i], err = p.enqueueForwarded(ctx, encoded)
		}
		if err != nil {
			outcomes[i] = outcome{err: err}.toProto()
		}
	}
	for i := range outcomes {
		if outcomes[i] == nil {
			result, err := p.waitForOutcome(ctx, waiting[i])
			outcomes[i] = outcome{result: result, err: err}.toProto()
		}
	}
	return &slimcppb.ProposeResponse{Outcomes: outcomes}, nil
}

// checkForwarded decodes and validates a forwarded command. It refuses a command that is bound to a
// term: only a leader sets one, on its own commands, and those are never forwarded (protocol X1).
func (p *Proposer) checkForwarded(encoded []byte) error {
	command := &slimcppb.Command{}
	if err := proto.Unmarshal(encoded, command); err != nil {
		return fmt.Errorf("%w: it cannot be read", errs.ErrInvalidCommand)
	}
	if command.GetTerm() != 0 {
		return fmt.Errorf("%w: it was decided by the leader of term %d and forwarded", errs.ErrInvalidCommand, command.GetTerm())
	}
	return p.checkCommand(command)
}

// enqueueForwarded waits for capacity in the limiter, and then queues an encoded command.
func (p *Proposer) enqueueForwarded(ctx context.Context, encoded []byte) (*proposal, error) {
	if len(encoded) > MaxCommandBytes+MaxFilledInBytes {
		return nil, fmt.Errorf("%w: %d bytes", errs.ErrTooLarge, len(encoded))
	}
	if err := p.limiter.acquire(ctx, len(encoded), true); err != nil {
		return nil, err
	}
	waiting := &proposal{encoded: encoded}
	return waiting, p.enqueue(waiting)
}
