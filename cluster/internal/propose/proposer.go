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
	// MaxCommandBytes bounds an encoded command. Raft holds up heartbeats while
	// it sends an entry, so entries must stay small; longer lists are proposed
	// in pieces.
	MaxCommandBytes = 512 << 10
	// MaxEntryCommands may share one log entry.
	MaxEntryCommands = 256
	// MaxEntryBytes bounds them together. An entry of one command may be longer by its stamp.
	MaxEntryBytes = MaxCommandBytes
	// MaxFillBytes is what encode may add to a command.
	MaxFillBytes = 32
	// MaxEntriesInFlight entries are with Raft at a time; what comes meanwhile
	// gathers for the next one. More of them are smaller, and each costs a write to
	// three disks: with 64 callers on one machine two were 9 % slower.
	MaxEntriesInFlight = 1
	// EnqueueTimeout bounds the hand-over to Raft. Its queue holds more than
	// MaxEntriesInFlight, so it is never reached.
	EnqueueTimeout = 5 * time.Second

	// entryCommands is the field of slimcp.v1.Entry that holds its commands.
	entryCommands protowire.Number = 1
)

// outcome is what became of a proposal.
type outcome struct {
	result fsm.Result
	err    error
}

// proposal is a command on its way into the log.
type proposal struct {
	encoded []byte
	// leaderStart proposals open a leadership; all others wait for them.
	leaderStart bool
	element     *list.Element // in the queue; nil once handed over
	done        chan outcome  // holds one value
}

// Proposer puts commands that wait together into one log entry. One goroutine,
// run, stamps them and hands them to Raft.
type Proposer struct {
	raft  *raft.Raft
	store *fsm.Store
	now   func() time.Time
	// leads returns nil while this replica's leadership has started its work.
	leads func() error

	limiter   *limiter
	slots     chan struct{} // one token for each entry with Raft
	queue     *queue
	abandoned chan struct{} // closed by Abandon
	running   sync.WaitGroup

	// handing is held from the check that this replica leads to the hand-over to Raft.
	handing sync.Mutex

	abandonCause error // set before abandoned is closed
}

// NewProposer starts a proposer, which runs until Stop.
func NewProposer(r *raft.Raft, store *fsm.Store, now func() time.Time, leads func() error) *Proposer {
	p := &Proposer{
		raft: r, store: store, now: now, leads: leads,
		slots:     make(chan struct{}, MaxEntriesInFlight),
		limiter:   newLimiter(),
		queue:     newQueue(),
		abandoned: make(chan struct{}),
	}
	p.running.Go(p.run)
	return p
}

// Propose puts a command into this replica's log and waits for its outcome. With wait it
// waits for room, too.
func (p *Proposer) Propose(ctx context.Context, command *slimcppb.Command, wait bool) (fsm.Result, error) {
	encoded, err := p.encode(command)
	if err == nil {
		err = p.limiter.acquire(ctx, len(encoded), wait)
	}
	if err != nil {
		return fsm.Result{}, err
	}
	return p.await(ctx, &proposal{encoded: encoded})
}

// InFlight returns how many proposals have no outcome yet, and their bytes.
func (p *Proposer) InFlight() (proposals, bytes int) { return p.limiter.inFlight() }

func (p *Proposer) enqueue(waiting *proposal) error {
	err := p.queue.add(waiting)
	if err != nil {
		p.release(waiting)
	}
	return err
}

// Start proposes a command that opens a leadership: past the queue's bounds,
// which what waits for a leader may have filled.
func (p *Proposer) Start(ctx context.Context, command *slimcppb.Command) (fsm.Result, error) {
	encoded, err := p.encode(command)
	if err != nil {
		return fsm.Result{}, err
	}
	return p.await(ctx, &proposal{encoded: encoded, leaderStart: true})
}

// checkCommand refuses what must not enter the log: applied, it would stop every
// replica that does not know it, at each start again.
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

// appendFields sets further scalar fields of an encoded command: encodings of
// one message type merge when they are put one after the other, and the last
// value of a scalar field counts.
func appendFields(encoded []byte, fields *slimcppb.Command) ([]byte, error) {
	return proto.MarshalOptions{}.MarshalAppend(encoded, fields)
}

// await queues a proposal and waits for its outcome.
func (p *Proposer) await(ctx context.Context, waiting *proposal) (fsm.Result, error) {
	if err := p.enqueue(waiting); err != nil {
		return fsm.Result{}, err
	}
	return p.outcomeOf(ctx, waiting)
}

// outcomeOf waits for the outcome of a proposal that is queued.
func (p *Proposer) outcomeOf(ctx context.Context, waiting *proposal) (fsm.Result, error) {
	var cause error
	select {
	case out := <-waiting.done:
		return out.result, out.err
	case <-ctx.Done():
		cause = fmt.Errorf("no answer in time: %w", ctx.Err())
	case <-p.abandoned:
		cause = p.abandonCause
	}
	out, unsent := p.queue.giveUp(waiting, cause)
	if unsent {
		p.release(waiting)
	}
	return out.result, out.err
}

func (p *Proposer) release(done *proposal) {
	if !done.leaderStart {
		p.limiter.release(len(done.encoded))
	}
}

// Stop refuses further proposals and those in the queue, with the cause. Entries
// that are with Raft are answered; Drain waits for them.
func (p *Proposer) Stop(cause error) {
	p.limiter.close(cause)
	for _, waiting := range p.queue.close(cause) {
		p.release(waiting)
	}
}

// Abandon is Stop for a Raft that will not answer: whoever waits for an entry
// learns that its outcome is unknown. It is called at most once.
func (p *Proposer) Abandon(cause error) {
	p.Stop(cause)
	p.abandonCause = cause
	close(p.abandoned)
}

// Drain waits for the entries that are with Raft. The proposer was stopped.
func (p *Proposer) Drain() { p.running.Wait() }

func (p *Proposer) run() {
	for {
		select {
		case p.slots <- struct{}{}:
		case <-p.queue.closed:
			return
		}
		batch := p.queue.next()
		if batch == nil {
			return
		}
		p.handOver(batch)
	}
}

// handOver gives a batch to Raft as one entry. The slot is freed when the
// outcome is known.
func (p *Proposer) handOver(batch []*proposal) {
	p.handing.Lock()
	defer p.handing.Unlock()
	batch = p.refuseEarly(batch)
	entry, err := p.stamp(batch)
	if err != nil || len(batch) == 0 {
		p.finish(batch, nil, err)
		return
	}
	future := p.raft.ApplyLog(raft.Log{Data: entry}, EnqueueTimeout)
	p.running.Go(func() {
		err := future.Error()
		if err != nil {
			p.finish(batch, nil, p.classify(err))
			return
		}
		results, _ := future.Response().([]fsm.Result)
		p.finish(batch, results, nil)
	})
}

// Settle returns when every proposal that was found to be of a leadership before the
// call is with Raft, so that a barrier behind it is behind them all.
func (p *Proposer) Settle() {
	p.handing.Lock()
	defer p.handing.Unlock()
}

// refuseEarly refuses what comes while no leadership has started its work:
// LeaderStarted is the first command of a leadership (protocol X2).
func (p *Proposer) refuseEarly(batch []*proposal) []*proposal {
	err := p.leads()
	if err == nil {
		return batch
	}
	var starts []*proposal
	for _, waiting := range batch {
		if waiting.leaderStart {
			starts = append(starts, waiting)
			continue
		}
		waiting.done <- outcome{err: err}
		p.release(waiting)
	}
	return starts
}

// stamp encodes the log entry: each command with the leader's time and a seed
// (protocol D6).
func (p *Proposer) stamp(batch []*proposal) ([]byte, error) {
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
		entry = protowire.AppendTag(entry, entryCommands, protowire.BytesType)
		entry = protowire.AppendBytes(entry, command)
	}
	return entry, nil
}

// finish hands out the outcome of a batch and frees its slot. Without an error
// there is a result for each proposal, or the entry was not applied here.
func (p *Proposer) finish(batch []*proposal, results []fsm.Result, err error) {
	<-p.slots
	if err == nil && len(results) != len(batch) {
		err = &errs.UnknownOutcomeError{Cause: errors.New("the entry was not applied by this replica")}
	}
	for i, waiting := range batch {
		out := outcome{err: err}
		if err == nil {
			out.result = results[i]
		}
		waiting.done <- out
		p.release(waiting)
	}
}

// classify tells what surely did not enter the log from what may have.
func (p *Proposer) classify(err error) error {
	switch {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		if err := p.leads(); err != nil {
			return err
		}
		return errs.ErrNoLeader
	case errors.Is(err, raft.ErrEnqueueTimeout):
		return errs.ErrOverloaded
	default:
		// Leadership lost, shut down, or the disk failed in the middle.
		return &errs.UnknownOutcomeError{Cause: err}
	}
}
