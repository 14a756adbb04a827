package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/internal/sleep"
)

const (
	// startRetryInterval is the interval between two attempts to start a leadership.
	startRetryInterval = 100 * time.Millisecond
	// workStopTimeout is how long a re-elected replica waits for the workers of its previous leadership
	// to return.
	workStopTimeout = 10 * time.Second
)

// leadership is the state of this replica's own leadership. One goroutine, which only drains Raft's
// NotifyCh, updates it; another one runs the leader's workers.
type leadership struct {
	electedChanged chan struct{} // signalled after each change of elected

	mu       sync.Mutex
	elected  bool // the latest value from Raft's NotifyCh
	resigned bool // set by resign; later elections are ignored
	// suspended is true while no leadership may start, even if this replica is elected.
	suspended   bool
	cancel      context.CancelFunc // cancels the current leadership's context; nil if there is none
	term        uint64             // the term of the current leadership once it has started, else 0
	workers     []func(context.Context, uint64)
	startWorker func(func(context.Context, uint64)) // starts a worker in the current leadership; nil if there is none
}

// setElected handles a value from Raft's NotifyCh. When the leadership is lost, it cancels the
// leadership's context before anything else. It never blocks: Raft's main loop stalls while that
// channel is full, and the replica then looks like a healthy follower although it is stuck
// (hashicorp/consul#6852).
func (l *leadership) setElected(elected bool) {
	l.mu.Lock()
	l.elected = elected && !l.resigned
	if !l.elected {
		l.term = 0
		if l.cancel != nil {
			l.cancel()
		}
	}
	l.mu.Unlock()
	sleep.Wake(l.electedChanged)
}

// resign ends the present leadership and every later one.
func (l *leadership) resign() {
	l.mu.Lock()
	l.resigned = true
	l.mu.Unlock()
	l.setElected(false)
}

// suspend cancels the workers of the leadership of a term, and keeps them stopped until resume. It
// returns false if that leadership is already over.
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

// resume undoes suspend. If the replica is still elected, it starts a new leadership with a
// LeaderStarted command, and its workers run again.
func (l *leadership) resume() {
	l.mu.Lock()
	l.suspended = false
	l.mu.Unlock()
	sleep.Wake(l.electedChanged)
}

// newContext returns the context for a new leadership, or nil if this replica is not elected or is suspended.
func (l *leadership) newContext(parent context.Context) context.Context {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.elected || l.suspended {
		return nil
	}
	ctx, cancel := context.WithCancel(parent)
	l.cancel = cancel
	return ctx
}

// runWorkers runs the registered workers for a leadership that has started, and returns when the
// leadership is lost and all have returned. It calls stuck if they delay the next leadership for more
// than workStopTimeout.
func (l *leadership) runWorkers(ctx context.Context, term uint64, started func(), stuck func()) {
	var running sync.WaitGroup
	start := func(work func(context.Context, uint64)) {
		running.Go(func() { work(ctx, term) })
	}
	l.mu.Lock()
	if ctx.Err() == nil {
		l.term, l.startWorker = term, start
		for _, work := range l.workers {
			start(work)
		}
	}
	l.mu.Unlock()
	started()

	<-ctx.Done()
	l.mu.Lock()
	l.term, l.startWorker = 0, nil
	l.mu.Unlock()
	ended := make(chan struct{})
	go func() {
		running.Wait()
		close(ended)
	}()
	for waited := time.Duration(0); ; waited += startRetryInterval {
		select {
		case <-ended:
			return
		case <-time.After(startRetryInterval):
		}
		if !l.isElected() {
			waited = 0
		} else if waited > workStopTimeout {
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

func (l *leadership) addWorker(work func(context.Context, uint64)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.workers = append(l.workers, work)
	if l.startWorker != nil {
		l.startWorker(work)
	}
}

func (l *leadership) leadingTerm() (bool, uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.term != 0, l.term
}

// LeadWith registers work that only a leader does. For each leadership, work runs in its own goroutine
// once the leadership's first command (LeaderStarted) is applied, with a context that is cancelled as
// soon as the leadership is lost. The next leadership does not start until work has returned. If this
// replica already leads, work starts at once.
func (r *Replica) LeadWith(work func(ctx context.Context, term uint64)) {
	r.leader.addWorker(work)
}

// Leadership reports whether this replica leads and its leadership has started
// its work (LeaderStarted applied), and in which term.
func (r *Replica) Leadership() (leading bool, term uint64) {
	return r.leader.leadingTerm()
}
