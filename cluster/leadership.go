package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/internal/sleep"
)

const (
	// startPause is the wait before the next try.
	startPause = 100 * time.Millisecond
	// workTimeout is how long an elected replica waits for the work of its last
	// leadership to end.
	workTimeout = 10 * time.Second
)

// leadership holds what this replica knows of its own leadership. A goroutine
// that only drains raft's channel tells it; another one runs the leader's work.
type leadership struct {
	changed chan struct{} // holds a token after each change of elected

	mu       sync.Mutex
	elected  bool // newest value of raft's channel
	resigned bool // by resign; elections do not count any more
	// suspended: elected, but no work begins meanwhile.
	suspended bool
	cancel    context.CancelFunc // of the present leadership; nil if there is none
	term      uint64             // of the leadership that has started, else 0
	work      []func(context.Context, uint64)
	start     func(func(context.Context, uint64)) // runs one more piece of work; nil if there is none to run
}

// set takes a value of raft's channel. On a loss everything that was done for
// the leadership is cancelled before anything else. It never blocks: raft's main
// loop stands still while its channel is full, and a replica in that state looks
// like a good follower but is none (hashicorp/consul#6852).
func (l *leadership) set(elected bool) {
	l.mu.Lock()
	l.elected = elected && !l.resigned
	if !l.elected {
		l.term = 0
		if l.cancel != nil {
			l.cancel()
		}
	}
	l.mu.Unlock()
	sleep.Wake(l.changed)
}

// resign ends the present leadership and every later one.
func (l *leadership) resign() {
	l.mu.Lock()
	l.resigned = true
	l.mu.Unlock()
	l.set(false)
}

// suspend ends the work of the leadership of a term; it does not begin again
// before resume. False if that leadership is over.
func (l *leadership) suspend(term uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.term != term || term == 0 || l.suspended {
		return false
	}
	l.term, l.suspended = 0, true
	l.cancel()
	return true
}

// resume lets work begin again, behind another LeaderStarted, if the replica still
// leads.
func (l *leadership) resume() {
	l.mu.Lock()
	l.suspended = false
	l.mu.Unlock()
	sleep.Wake(l.changed)
}

// begin returns a context for a leadership, nil if this replica is not elected.
func (l *leadership) begin(parent context.Context) context.Context {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.elected || l.suspended {
		return nil
	}
	ctx, cancel := context.WithCancel(parent)
	l.cancel = cancel
	return ctx
}

// run starts the leader's work for a leadership that has started, and returns
// when it was lost and all work has ended. It calls stuck when that holds up the
// next leadership.
func (l *leadership) run(ctx context.Context, term uint64, started func(), stuck func()) {
	var running sync.WaitGroup
	start := func(work func(context.Context, uint64)) {
		running.Go(func() { work(ctx, term) })
	}
	l.mu.Lock()
	if ctx.Err() == nil {
		l.term, l.start = term, start
		for _, work := range l.work {
			start(work)
		}
	}
	l.mu.Unlock()
	started()

	<-ctx.Done()
	l.mu.Lock()
	l.term, l.start = 0, nil
	l.mu.Unlock()
	ended := make(chan struct{})
	go func() {
		running.Wait()
		close(ended)
	}()
	for waited := time.Duration(0); ; waited += startPause {
		select {
		case <-ended:
			return
		case <-time.After(startPause):
		}
		if !l.isElected() {
			waited = 0
		} else if waited > workTimeout {
			stuck()
			<-ended
			return
		}
	}
}

func (l *leadership) isElected() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.elected
}

func (l *leadership) leadWith(work func(context.Context, uint64)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.work = append(l.work, work)
	if l.start != nil {
		l.start(work)
	}
}

func (l *leadership) current() (bool, uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.term != 0, l.term
}

// LeadWith registers work that only a leader does. It is called in a goroutine
// of its own after LeaderStarted was applied, once for each leadership, with a
// context that ends first thing when the leadership is lost. The next leadership
// does not start before it has returned. Registered while this replica leads, it
// starts at once.
func (r *Replica) LeadWith(work func(ctx context.Context, term uint64)) {
	r.leader.leadWith(work)
}

// Leadership reports whether this replica leads and its leadership has started
// its work (LeaderStarted applied), and in which term.
func (r *Replica) Leadership() (leading bool, term uint64) {
	return r.leader.current()
}
