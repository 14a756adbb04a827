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
	// forwardTimeout bounds one batch on its way to the leader and back.
	forwardTimeout = 10 * time.Second
	// maxForwards batches are with the leader at a time; what comes meanwhile
	// gathers for the next one.
	maxForwards = 2
)

// forwarder sends proposals of a replica that does not lead to the leader, those
// that wait together in one call. Each is sent at most once: whether a call that
// failed on the way had its effect is not known (rqlite/rqlite#1624).
type forwarder struct {
	withLeader func(ctx context.Context, call func(context.Context, *grpc.ClientConn) error) error // Leader.Call

	slots   chan struct{}
	queue   *queue
	ctx     context.Context // ends with stop
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func newForwarder(withLeader func(context.Context, func(context.Context, *grpc.ClientConn) error) error) *forwarder {
	f := &forwarder{withLeader: withLeader, slots: make(chan struct{}, maxForwards), queue: newQueue()}
	f.ctx, f.cancel = context.WithCancel(context.Background())
	f.running.Go(f.run)
	return f
}

// await sends a proposal and waits for its outcome.
func (f *forwarder) await(ctx context.Context, waiting *proposal) outcome {
	if err := f.queue.add(waiting); err != nil {
		return outcome{err: err}
	}
	select {
	case out := <-waiting.done:
		return out
	case <-ctx.Done():
		out, _ := f.queue.giveUp(waiting, fmt.Errorf("no answer in time: %w", ctx.Err()))
		return out
	}
}

// stop refuses further proposals and all those in the queue. Calls under way are cut
// off: their outcome is unknown.
func (f *forwarder) stop(cause error) {
	f.queue.close(cause)
	f.cancel()
	f.running.Wait()
}

func (f *forwarder) run() {
	for {
		select {
		case f.slots <- struct{}{}:
		case <-f.ctx.Done():
			return
		}
		batch := f.queue.next()
		if batch == nil {
			return
		}
		f.running.Go(func() {
			f.send(batch)
			<-f.slots
		})
	}
}

// send hands a batch to the leader and its outcomes to those who wait.
func (f *forwarder) send(batch []*proposal) {
	ctx, cancel := context.WithTimeout(f.ctx, forwardTimeout)
	defer cancel()
	request := &slimcppb.ProposeRequest{Commands: make([][]byte, len(batch))}
	for i, waiting := range batch {
		request.Commands[i] = waiting.encoded
	}
	var response *slimcppb.ProposeResponse
	err := f.withLeader(ctx, func(ctx context.Context, conn *grpc.ClientConn) (err error) {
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

// Answer puts forwarded commands into the log. Only a leader does it: a command
// travels one hop at most.
func (p *Proposer) Answer(ctx context.Context, request *slimcppb.ProposeRequest) (*slimcppb.ProposeResponse, error) {
	outcomes := make([]*slimcppb.Outcome, len(request.GetCommands()))
	if len(outcomes) > MaxEntryCommands {
		return nil, status.Errorf(codes.InvalidArgument, "%d commands, at most %d are accepted", len(outcomes), MaxEntryCommands)
	}
	waiting := make([]*proposal, len(outcomes))
	for i, encoded := range request.GetCommands() {
		err := p.leads()
		if err == nil {
			err = p.checkForwarded(encoded)
		}
		if err == nil {
			waiting[i], err = p.admit(ctx, encoded)
		}
		if err != nil {
			outcomes[i] = outcome{err: err}.proto()
		}
	}
	for i := range outcomes {
		if outcomes[i] == nil {
			result, err := p.outcomeOf(ctx, waiting[i])
			outcomes[i] = outcome{result: result, err: err}.proto()
		}
	}
	return &slimcppb.ProposeResponse{Outcomes: outcomes}, nil
}

// checkForwarded is checkCommand for what another replica has encoded. What only a
// leader proposes is never forwarded (protocol X1).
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

// admit puts an encoded command into the queue, when there is room.
func (p *Proposer) admit(ctx context.Context, encoded []byte) (*proposal, error) {
	if len(encoded) > MaxCommandBytes+MaxFillBytes {
		return nil, fmt.Errorf("%w: %d bytes", errs.ErrTooLarge, len(encoded))
	}
	if err := p.limiter.acquire(ctx, len(encoded), true); err != nil {
		return nil, err
	}
	waiting := &proposal{encoded: encoded}
	return waiting, p.enqueue(waiting)
}
