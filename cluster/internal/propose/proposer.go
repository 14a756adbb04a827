package propose

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/cluster/internal/errs"
	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// MaxCommandBytes is the maximum size of an encoded command. Raft delays heartbeats while it sends
	// an entry, so entries must stay small; longer lists are proposed in pieces.
	MaxCommandBytes = 512 << 10
	// MaxEntryCommands is the maximum number of commands in one log entry.
	MaxEntryCommands = 256
	// MaxEntryBytes limits the total size of the commands in one log entry. An entry with a single
	// command may exceed it by the fields that the proposer adds, such as the timestamp.
	MaxEntryBytes = MaxCommandBytes
	// MaxFilledInBytes is how many bytes a command may grow by when the proposer fills in its
	// generation and schema.
	MaxFilledInBytes = 32
	// MaxEntriesInFlight is how many entries are submitted to Raft at a time. Proposals that arrive
	// meanwhile are collected for the next entry. With a higher limit the entries would be smaller, and
	// each entry costs a write to three disks: with 64 callers on one machine, a limit of two was 9 %
	// slower.
	MaxEntriesInFlight = 1
	// EnqueueTimeout is the timeout for submitting an entry to Raft. It never expires, since Raft's
	// queue is longer than MaxEntriesInFlight.
	EnqueueTimeout = 5 * time.Second

	// entryCommandsField is the field number of the commands in slimcp.v1.Entry.
	entryCommandsField protowire.Number = 1
)

// outcome is the result of a proposal, or its error.
type outcome struct {
	result fsm.Result
	err    error
}

// proposal is an encoded command whose outcome is pending.
type proposal struct {
	encoded []byte
	// startsLeadership is true for a command that a new leader proposes first, such as LeaderStarted.
	// All other commands are refused until the leadership has started.
	startsLeadership bool
	element          *list.Element // in the queue; nil once it has left the queue
	done             chan outcome  // receives exactly one outcome
}

// Proposer batches queued commands into log entries. One goroutine adds a timestamp and a random seed
// to each command, and submits the entries to Raft.
type Proposer struct {
	raft  *raft.Raft
	store *fsm.Store
	now   func() time.Time
	// checkLeading returns nil if this replica leads and its LeaderStarted command is applied.
	checkLeading func() error

	limiter      *limiter
	entryPermits chan struct{} // one for each entry in flight
	queue        *queue
	abandoned    chan struct{} // closed by Abandon
	running      sync.WaitGroup

	// submitMu is held from the check that this replica leads until the entry is submitted to Raft.
	submitMu sync.Mutex

	abandonCause error // set before abandoned is closed
}

// NewProposer starts a proposer, which runs until Stop.
func NewProposer(r *raft.Raft, store *fsm.Store, now func() time.Time, checkLeading func() error) *Proposer {
	p := &Proposer{
		raft: r, store: store, now: now, checkLeading: checkLeading,
		entryPermits: make(chan struct{}, MaxEntriesInFlight),
		limiter:      newLimiter(),
		queue:        newQueue(),
		abandoned:    make(chan struct{}),
	}
	p.running.Go(p.run)
	return p
}

// Propose appends a command to this replica's log and waits for its outcome. If wait is true, it also
// waits for capacity, instead of returning ErrOverloaded.
func (p *Proposer) Propose(ctx context.Context, command *slimcppb.Command, wait bool) (fsm.Result, error) {
	encoded, err := p.encode(command)
	if err == nil {
		err = p.limiter.acquire(ctx, len(encoded), wait)
	}
	if err != nil {
		return fsm.Result{}, err
	}
	return p.enqueueAndWait(ctx, &proposal{encoded: encoded})
}

// InFlight returns how many proposals have no outcome yet, and their bytes.
func (p *Proposer) InFlight() (proposals, bytes int) { return p.limiter.inFlight() }

func (p *Proposer) enqueue(waiting *proposal) error {
	err := p.queue.add(waiting)
	if err != nil {
		p.releaseCapacity(waiting)
	}
	return err
}

// ProposeAtLeaderStart proposes a command that a new leader needs before all others, such as
// LeaderStarted. It bypasses the limit on proposals in flight, which proposals that wait for a leader
// may have used up.
func (p *Proposer) ProposeAtLeaderStart(ctx context.Context, command *slimcppb.Command) (fsm.Result, error) {
	encoded, err := p.encode(command)
	if err != nil {
		return fsm.Result{}, err
	}
	return p.enqueueAndWait(ctx, &proposal{encoded: encoded, startsLeadership: true})
}

// checkCommand refuses a command that must not enter the log, since it would stop every replica that
// cannot apply it, again after each restart.
func (p *Proposer) checkCommand(command *slimcppb.Command) error {
	if command.GetPayload() == nil {
		return fmt.Errorf("%w: it has no payload that this version knows", errs.ErrInvalidCommand)
	}
	if usable := max(1, p.store.View().ActiveSchema()); command.GetSchema() > usable {
		return fmt.Errorf("%w: it needs schema %d, the cluster uses %d", errs.ErrInvalidCommand, command.GetSchema(), usable)
	}
	return nil
}

// encode checks and encodes a command. Generation and schema are filled in if
// they are missing.
func (p *Proposer) encode(command *slimcppb.Command) ([]byte, error) {
	if err := p.checkCommand(command); err != nil {
		return nil, err
	}
	encoded, err := proto.Marshal(command)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errs.ErrInvalidCommand, err)
	}
	if len(encoded) > MaxCommandBytes {
		return nil, fmt.Errorf("%w: %d bytes, at most %d are accepted", errs.ErrTooLarge, len(encoded), MaxCommandBytes)
	}
	missing := &slimcppb.Command{}
	if command.GetSchema() == 0 {
		missing.Schema = max(1, p.store.View().ActiveSchema())
	}
	if command.GetGeneration() == 0 {
		missing.Generation = p.store.View().Generation()
	}
	return appendFields(encoded, missing)
}

// appendFields sets further scalar fields of an encoded command: encodings of one message type merge
// when they are put one after the other, and the last value of a scalar field wins.
func appendFields(encoded []byte, fields *slimcppb.Command) ([]byte, error) {
	return proto.MarshalOptions{}.MarshalAppend(encoded, fields)
}

// enqueueAndWait queues a proposal and waits for its outcome.
func (p *Proposer) enqueueAndWait(ctx context.Context, waiting *proposal) (fsm.Result, error) {
	if err := p.enqueue(waiting); err != nil {
		return fsm.Result{}, err
	}
	return p.waitForOutcome(ctx, waiting)
}

// waitForOutcome waits for the outcome of a proposal that is queued.
func (p *Proposer) waitForOutcome(ctx context.Context, waiting *proposal) (fsm.Result, error) {
	var cause error
	select {
	case out := <-waiting.done:
		return out.result, out.err
	case <-ctx.Done():
		cause = fmt.Errorf("no answer in time: %w", ctx.Err())
	case <-p.abandoned:
		cause = p.abandonCause
	}
	out, unsent := p.queue.stopWaiting(waiting, cause)
	if unsent {
		p.releaseCapacity(waiting)
	}
	return out.result, out.err
}

func (p *Proposer) releaseCapacity(done *proposal) {
	if !done.startsLeadership {
		p.limiter.release(len(done.encoded))
	}
}

// Stop refuses further proposals and the queued ones, with the cause. Entries that were already
// submitted to Raft still get their outcome; Drain waits for them.
func (p *Proposer) Stop(cause error) {
	p.limiter.close(cause)
	for _, waiting := range p.queue.close(cause) {
		p.releaseCapacity(waiting)
	}
}

// Abandon is like Stop, for when Raft will not answer any more: callers that wait for a submitted entry
// get an unknown outcome. It may be called at most once.
func (p *Proposer) Abandon(cause error) {
	p.Stop(cause)
	p.abandonCause = cause
	close(p.abandoned)
}

// Drain waits for the entries that were submitted to Raft. Stop must have been called.
func (p *Proposer) Drain() { p.running.Wait() }

func (p *Proposer) run() {
	for {
		select {
		case p.entryPermits <- struct{}{}:
		case <-p.queue.closed:
			return
		}
		batch := p.queue.nextBatch()
		if batch == nil {
			return
		}
		p.submitBatch(batch)
	}
}

// submitBatch submits a batch to Raft as one entry. The batch's permit in entryPermits is released when
// the outcome is known.
func (p *Proposer) submitBatch(batch []*proposal) {
	p.submitMu.Lock()
	defer p.submitMu.Unlock()
	batch = p.refuseUnlessLeading(batch)
	entry, err := p.encodeEntry(batch)
	if err != nil || len(batch) == 0 {
		p.finishBatch(batch, nil, err)
		return
	}
	future := p.raft.ApplyLog(raft.Log{Data: entry}, EnqueueTimeout)
	p.running.Go(func() {
		err := future.Error()
		if err != nil {
			p.finishBatch(batch, nil, p.classifyRaftError(err))
			return
		}
		results, _ := future.Response().([]fsm.Result)
		p.finishBatch(batch, results, nil)
	})
}

// WaitSubmitted returns when every proposal that passed the leadership check before the call has been
// submitted to Raft. A barrier issued afterwards then follows all of them.
func (p *Proposer) WaitSubmitted() {
	p.submitMu.Lock()
	defer p.submitMu.Unlock()
}

// refuseUnlessLeading returns the proposals of a batch that may be submitted. Until this replica's
// leadership has started, it fails every proposal except those that start it, since LeaderStarted must
// be a leadership's first command (protocol X2).
func (p *Proposer) refuseUnlessLeading(batch []*proposal) []*proposal {
	err := p.checkLeading()
	if err == nil {
		return batch
	}
	var starts []*proposal
	for _, waiting := range batch {
		if waiting.startsLeadership {
			starts = append(starts, waiting)
			continue
		}
		waiting.done <- outcome{err: err}
		p.releaseCapacity(waiting)
	}
	return starts
}

// encodeEntry encodes a batch as a log entry, and stamps each command with the leader's time and a
// random seed (protocol D6).
func (p *Proposer) encodeEntry(batch []*proposal) ([]byte, error) {
	now := p.now()
	var entry []byte
	for _, waiting := range batch {
		command, err := appendFields(waiting.encoded, &slimcppb.Command{
			TimeUnixNanos: now.UnixNano(),
			Seed:          rand.Uint64(),
		})
		if err != nil {
			return nil, fmt.Errorf("%w: %w", errs.ErrInvalidCommand, err)
		}
		entry = protowire.AppendTag(entry, entryCommandsField, protowire.BytesType)
		entry = protowire.AppendBytes(entry, command)
	}
	return entry, nil
}

// finishBatch delivers the outcomes of a batch, and lets the next entry be submitted. If there is no
// error but results are missing, the entry was not applied here, and the outcome is unknown.
func (p *Proposer) finishBatch(batch []*proposal, results []fsm.Result, err error) {
	<-p.entryPermits
	if err == nil && len(results) != len(batch) {
		err = &errs.UnknownOutcomeError{Cause: errors.New("the entry was not applied by this replica")}
	}
	for i, waiting := range batch {
		out := outcome{err: err}
		if err == nil {
			out.result = results[i]
		}
		waiting.done <- out
		p.releaseCapacity(waiting)
	}
}

// classifyRaftError converts an error of Raft into one that shows whether the entry certainly did not
// enter the log, or may have.
func (p *Proposer) classifyRaftError(err error) error {
	switch {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		if err := p.checkLeading(); err != nil {
			return err
		}
		return errs.ErrNoLeader
	case errors.Is(err, raft.ErrEnqueueTimeout):
		return errs.ErrOverloaded
	default:
		// The leadership was lost, Raft shut down, or the disk failed while the entry was in flight.
		return &errs.UnknownOutcomeError{Cause: err}
	}
}
