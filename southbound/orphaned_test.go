package southbound_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
)

// peers are the other replicas as this one sees them: none of them is its leader.
type peers struct {
	mu        sync.Mutex
	known     bool
	since     time.Time
	elsewhere bool
	// onQuestion, if set, runs while the others are asked.
	onQuestion func()
}

func (p *peers) LeaderKnown() (bool, time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.known, p.since
}

func (p *peers) LeaderElsewhere(context.Context) bool {
	if p.onQuestion != nil {
		p.onQuestion()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.elsewhere
}

func (p *peers) Corruption() string { return "" }

func (p *peers) setKnown(known bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.known, p.since = known, time.Now()
}

func (p *peers) setElsewhere(elsewhere bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.elsewhere = elsewhere
}

// besides runs a test on a replica that has these peers.
func besides(t *testing.T, p *peers, spread time.Duration, play func(t *testing.T, r *rig)) {
	t.Helper()
	run(t, func(t *testing.T, r *rig) {
		p.since = time.Now()
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { r.service.EndOrphaned(ctx, southbound.OrphanOptions{Leadership: p, Spread: spread}) })
		defer running.Wait()
		defer cancel()
		play(t, r)
	})
}

// joinMany registers nodes that answer whatever they are asked.
func (r *rig) joinMany(count int) {
	r.t.Helper()
	for _, id := range names("n", 0, count) {
		n := r.join("a", id)
		go func() {
			for message := range n.inbox {
				n.answer(message)
			}
		}()
	}
	synctest.Wait()
}

// Streams end only where another leader could have them: the replica has known none for
// 10 s, and reaches a member that knows one (protocol D4).
func TestStreamsEndWhereTheLeaderCannotReachThem(t *testing.T) {
	for name, c := range map[string]struct {
		peers  *peers
		spread time.Duration
		kept   bool
	}{
		"a leader is known here":      {&peers{known: true, elsewhere: true}, 100 * time.Millisecond, true},
		"nobody is known to have one": {&peers{}, 10 * time.Second, true},
		"others have a leader":        {&peers{elsewhere: true}, 10 * time.Second, false},
	} {
		t.Run(name, func(t *testing.T) {
			besides(t, c.peers, c.spread, func(t *testing.T, r *rig) {
				const count = 20
				r.joinMany(count)
				bubble.Pass(9900 * time.Millisecond)
				if streams := r.service.Stats().Streams; streams != count {
					t.Errorf("%d of %d streams are open before the time", streams, count)
				}
				bubble.Pass(6 * time.Second)
				some := r.service.Stats().Streams
				bubble.Pass(6 * time.Second)
				switch streams := r.service.Stats().Streams; {
				case c.kept && streams != count:
					t.Errorf("%d of %d streams are open", streams, count)
				case !c.kept && (streams != 0 || some == 0 || some == count):
					t.Errorf("%d of %d streams were open after some seconds, then %d", some, count, streams)
				}
			})
		})
	}
}

// The rest of the streams are kept when there is a leader again.
func TestStreamsStayWhenThereIsALeaderAgain(t *testing.T) {
	p := &peers{elsewhere: true}
	besides(t, p, 10*time.Second, func(t *testing.T, r *rig) {
		const count = 20
		r.joinMany(count)
		bubble.Pass(15 * time.Second)
		p.setKnown(true)
		bubble.Pass(time.Second)
		left := r.service.Stats().Streams
		bubble.Pass(time.Minute)
		if streams := r.service.Stats().Streams; streams != left || left == 0 || left == count {
			t.Errorf("of %d streams %d were open when a leader was known, and then %d", count, left, streams)
		}
	})
}

// When a partition heals, a replica can reach the others before the leader's next heartbeat reaches it.
func TestStreamsStayWhileAPartitionHeals(t *testing.T) {
	p := &peers{}
	besides(t, p, time.Second, func(t *testing.T, r *rig) {
		const count = 20
		r.joinMany(count)
		for _, length := range []time.Duration{30 * time.Second, 9500 * time.Millisecond, 6 * time.Second} {
			p.setKnown(false)
			p.setElsewhere(false)
			bubble.Pass(length)
			p.setElsewhere(true)
			bubble.Pass(5 * time.Second)
			p.setKnown(true)
			bubble.Pass(time.Second)
			if streams := r.service.Stats().Streams; streams != count {
				t.Fatalf("%d of %d streams are open after a partition of %v", streams, count, length)
			}
		}
	})
}

func TestStreamsStayWhenAPartitionHealsOnlyForMoments(t *testing.T) {
	p := &peers{}
	besides(t, p, time.Second, func(t *testing.T, r *rig) {
		const count = 20
		r.joinMany(count)
		for range 2 {
			bubble.Pass(30 * time.Second)
			p.setElsewhere(true)
			bubble.Pass(3 * time.Second)
			p.setElsewhere(false)
		}
		if streams := r.service.Stats().Streams; streams != count {
			t.Errorf("%d of %d streams are open", streams, count)
		}
	})
}

// The wait for the leader's heartbeat is bounded, even if the other member answers only now and then.
func TestStreamsEndWhenAPartitionHealsOnlyInPart(t *testing.T) {
	p := &peers{}
	besides(t, p, time.Second, func(t *testing.T, r *rig) {
		r.joinMany(20)
		bubble.Pass(30 * time.Second)
		for turn := range 5 {
			p.setElsewhere(turn%2 == 0)
			bubble.Pass(3 * time.Second)
		}
		if streams := r.service.Stats().Streams; streams != 0 {
			t.Errorf("%d streams are open", streams)
		}
	})
}

// A replica asks nobody while it ends the streams of sidecars, so its answers can be that far apart.
func TestStreamsEndWhenTheAnswersAreASpreadApart(t *testing.T) {
	const spread = 10 * time.Second
	p := &peers{}
	besides(t, p, spread, func(t *testing.T, r *rig) {
		r.joinMany(20)
		for range 3 {
			p.setElsewhere(true)
			bubble.Pass(2 * time.Second)
			p.setElsewhere(false)
			bubble.Pass(spread + 2*time.Second)
		}
		if streams := r.service.Stats().Streams; streams != 0 {
			t.Errorf("%d streams are open", streams)
		}
	})
}

// With many streams, the first ones would end before the replica looks for its leader again.
func TestStreamsStayWhenTheLeaderReturnsDuringTheQuestion(t *testing.T) {
	p := &peers{elsewhere: true}
	firstQuestion := sync.OnceValue(time.Now)
	p.onQuestion = func() {
		if time.Since(firstQuestion()) >= 7500*time.Millisecond { // This answer would end the streams (protocol D4).
			p.setKnown(true)
		}
	}
	besides(t, p, 100*time.Millisecond, func(t *testing.T, r *rig) {
		const count = 20
		r.joinMany(count)
		bubble.Pass(15 * time.Second)
		if streams := r.service.Stats().Streams; streams != count {
			t.Errorf("%d of %d streams are open", streams, count)
		}
	})
}

// A node that has not been answered would be lost for good: its stream does not end.
func TestRegisteringNodeIsNotSentElsewhere(t *testing.T) {
	besides(t, &peers{elsewhere: true}, time.Second, func(t *testing.T, r *rig) {
		bubble.Pass(time.Minute)
		r.replica.stall()
		n := r.open(true)
		n.ack()
		request := n.send(registerMessage(request("a", "n")))
		bubble.Pass(1900 * time.Millisecond)
		n.silent()
		n.registered(request)
	})
}

// A member on the same side of a partition counts as healthy for 2 s after the leader's last heartbeat.
func TestASightingAtTheStartOfAPartitionEndsNoStreamWhenItHeals(t *testing.T) {
	p := &peers{elsewhere: true}
	besides(t, p, 10*time.Second, func(t *testing.T, r *rig) {
		const count = 20
		r.joinMany(count)
		bubble.Pass(1500 * time.Millisecond)
		p.setElsewhere(false)
		bubble.Pass(14 * time.Second)
		p.setElsewhere(true)
		bubble.Pass(5 * time.Second)
		p.setKnown(true)
		if streams := r.service.Stats().Streams; streams != count {
			t.Errorf("%d of %d streams are open", streams, count)
		}
	})
}
