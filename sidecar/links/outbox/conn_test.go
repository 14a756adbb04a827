package outbox

import (
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"

	"github.com/slim-cp/slim-cp/internal/network/frames"
	"github.com/slim-cp/slim-cp/test/rig/linkwire"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

// These are sessions.
const bulk, chat = 7, 8

func TestNothingIsStoredWhileNothingWaits(t *testing.T) {
	withLink(t, func(t *testing.T, l *link) {
		for _, size := range []int{0, kB, 64 * kB, MB, kB} {
			l.pour(bulk, 3, size, MB)
		}
		if l.missing(); !l.queue.stepBeganAt.IsZero() {
			t.Error("a message has gone through the queue")
		}
	})
}

func TestMessageBehindTheNodesCreditIsNotStored(t *testing.T) {
	withLink(t, func(t *testing.T, l *link) {
		l.pour(bulk, 1, kB, kB) // The goroutine that reads ahead learns by this that it may end.
		message := linkwire.Message{Kind: linkwire.Data, Session: chat, Bytes: kB}.Encode()
		l.with(func() { l.sent[chat] = [][]byte{message} })
		header := frames.Header{Length: len(message), Type: frames.Data, Stream: 1}
		must.Value(l.socket.Write(append(header.AppendTo(frames.AppendWindowUpdate(nil, 0, kB)), message...)))
		if missing := l.missing(); len(missing) > 0 || !l.queue.stepBeganAt.IsZero() {
			t.Errorf("missing: %v; a backlog began at %v", missing, l.queue.stepBeganAt)
		}
	})
}

func TestHungSiteHoldsUpNobodyAndLosesNothingWhileThereIsRoom(t *testing.T) {
	withLink(t, func(t *testing.T, l *link) {
		l.setHanging(true)
		waited := l.pour(bulk, 3000, 10*kB, MB)
		state := l.State()
		if waited > 0 || state.Bytes < 27*MB || state.Messages < 2700 || state.Wait < 27*time.Second || !state.LacksCredit || state.HoldsBack {
			t.Errorf("the node has waited %v, and the outbox has %+v", waited, state)
		}
		if missing := l.missing(); len(missing) > 0 {
			t.Errorf("missing: %v", missing)
		}
	})
}

func TestLinkReturnsToTheDirectPathAfterABacklog(t *testing.T) {
	withLink(t, func(t *testing.T, l *link) {
		l.setHanging(true)
		l.pour(bulk, 300, 10*kB, MB)
		l.missing()
		l.pour(bulk, 1, kB, kB) // The goroutine that reads ahead learns by this that it may end.
		before := l.queue.stepBeganAt
		l.pour(bulk, 10, kB, kB)
		if l.missing(); l.queue.stepBeganAt != before || l.queue.pool.Totals().Memory != 0 {
			t.Errorf("messages still go through the queue, and the pool has %+v", l.queue.pool.Totals())
		}
	})
}

// A site's window must not reach the node, or a tenant could stop the hub with one setting.
func TestSiteWithoutAWindowHoldsUpNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := open(t, NewPool(0), 0)
		if waited := l.pour(bulk, 100, 10*kB, MB); waited > 0 || l.State().Messages != 100 {
			t.Errorf("the node has waited %v, and the outbox has %+v", waited, l.State())
		}
	})
}

func TestSiteGetsNoMoreThanTheCreditOfItsConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := open(t, NewPool(0), 2*siteWindow)
		l.setHanging(true)
		l.pour(bulk, 60, 50*kB, MB)
		if state := l.State(); !state.LacksCredit {
			t.Errorf("the outbox has %+v", state)
		}
		if missing := l.missing(); len(missing) > 0 {
			t.Errorf("missing: %v", missing)
		}
	})
}

func TestWaitIsTheAgeOfTheOldestMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := open(t, NewPool(0), 0)
		l.pour(bulk, 5, kB, kB)
		if state := l.State(); state.Wait != 5*time.Second {
			t.Errorf("the outbox has %+v", state)
		}
	})
}

func TestSiteThatStopsInAFrameKeepsNoCreditFromTheNode(t *testing.T) {
	withLink(t, func(t *testing.T, l *link) {
		l.setHanging(true)
		_, _ = l.Write(append(frames.Header{Length: 100, Type: frames.Data, Stream: 1}.AppendTo(nil), "half"...))
		if waited := l.pour(bulk, 400, 10*kB, MB); waited > 0 {
			t.Errorf("the node has waited %v", waited)
		}
	})
}

func TestSlowLineDelaysNeitherPingsNorOtherSessions(t *testing.T) {
	for _, rate := range []int{32 * kB, 125 * kB, 2500 * kB} {
		withLink(t, func(t *testing.T, l *link) {
			l.with(func() { l.lineRate = rate })
			if waited := l.pour(bulk, 300, 60*kB, 50*MB); waited > idleReadAheadDelay || l.State().LacksCredit {
				t.Errorf("at %d B/s the node has waited %v, and the outbox has %+v", rate, waited, l.State())
			}
			began := time.Now()
			l.toSite.do(func(f *http2.Framer) error { return f.WritePing(false, [8]byte{}) })
			l.send(chat, 100)
			// A read is under way, and then the rest of a message of the other session.
			limit := time.Duration(160*kB) * time.Second / time.Duration(rate)
			<-time.After(limit)
			l.with(func() {
				if l.pingedAt.Before(began) || l.pingedAt.Sub(began) > limit/2 || l.arrivedAt[chat].IsZero() {
					t.Errorf("at %d B/s the ping takes %v, and the message %v", rate, l.pingedAt.Sub(began), l.arrivedAt[chat].Sub(began))
				}
			})
			if missing := l.missing(); len(missing) > 0 {
				t.Errorf("missing: %v", missing)
			}
		})
	}
}

func TestLineThatBlocksAtAPingHoldsUpTheNodeForABoundedTime(t *testing.T) {
	for earlierPings, want := range []time.Duration{idleReadAheadDelay, quietReadAheadDelay} {
		withLink(t, func(t *testing.T, l *link) {
			ping := func() {
				l.toSite.do(func(f *http2.Framer) error { return f.WritePing(false, [8]byte{}) })
				synctest.Wait()
			}
			l.send(chat, 100)
			synctest.Sleep(time.Second)
			for range earlierPings {
				ping()
			}
			l.with(func() { l.lineRate = 1 })
			ping()
			if waited := l.send(bulk, 3*MB); waited != want {
				t.Errorf("after %d pings the node waits %v, want %v", earlierPings, waited, want)
			}
			if missing := l.missing(); len(missing) > 0 {
				t.Errorf("missing: %v", missing)
			}
		})
	}
}

func TestPingAndAnswerInOneReadCountAsQuiet(t *testing.T) {
	const pingType = 6
	withLink(t, func(t *testing.T, l *link) {
		ping := append(frames.Header{Length: 8, Type: pingType}.AppendTo(nil), make([]byte, 8)...)
		answer := append(frames.Header{Length: 8, Type: pingType, Flags: 1}.AppendTo(nil), make([]byte, 8)...)
		l.send(chat, 100)
		synctest.Sleep(time.Second)
		must.Value(l.socket.Write(ping))
		synctest.Wait()
		l.with(func() { l.lineRate = 1 })
		must.Value(l.socket.Write(append(ping, answer...)))
		synctest.Wait()
		if waited := l.send(bulk, 3*MB); waited != quietReadAheadDelay {
			t.Errorf("the node waits %v, want %v", waited, quietReadAheadDelay)
		}
	})
}

func TestSessionsShareALineByBytes(t *testing.T) {
	withLink(t, func(t *testing.T, l *link) {
		l.with(func() { l.lineRate = 100 * kB })
		for range 100 {
			l.pour(bulk, 1, 50*kB, 50*MB)
			l.pour(chat, 25, 2*kB, 50*MB)
		}
		<-time.After(40 * time.Second)
		l.with(func() {
			if large, small := len(l.arrived[bulk])*50, len(l.arrived[chat])*2; large < 1700 || small < 1700 {
				t.Errorf("the sessions have got %d and %d KB", large, small)
			}
		})
	})
}

func TestFullOutboxOfAFastSiteMakesTheNodeWait(t *testing.T) {
	withLink(t, func(t *testing.T, l *link) {
		l.with(func() { l.lineRate = 600 * kB })
		waited := l.pour(bulk, 800, 60*kB, 30*MB)
		if state := l.State(); waited == 0 || !state.HoldsBack || state.Bytes > maxLinkBytes+nodeWindow {
			t.Errorf("the node has waited %v, and the outbox has %+v", waited, state)
		}
		if missing := l.missing(); len(missing) > 0 {
			t.Errorf("missing: %v", missing)
		}
	})
}

func TestFullOutboxOfASlowSiteDropsFromTheSessionWithMostWaiting(t *testing.T) {
	for name, slowDown := range map[string]func(*link){
		"a hung site": func(l *link) { l.setHanging(true) },
		"a slow line": func(l *link) { l.with(func() { l.lineRate = 450 * kB }) },
	} {
		withLink(t, func(t *testing.T, l *link) {
			slowDown(l)
			var waited time.Duration
			for range 100 {
				waited = max(waited, l.pour(bulk, 8, 60*kB, 4*MB), l.pour(chat, 1, 60*kB, 4*MB))
			}
			if state := l.State(); waited > idleReadAheadDelay || state.HoldsBack || state.Bytes > maxLinkBytes || state.Bytes < maxLinkBytes-MB {
				t.Errorf("%s: the node has waited %v, and the outbox has %+v", name, waited, state)
			}
			if missing := l.missing(); missing[bulk] == 0 || missing[chat] > 0 {
				t.Errorf("%s: missing: %v", name, missing)
			}
		})
	}
}

func TestNodeWaitsOnlyOneStepForASiteThatHangsUnderAFlood(t *testing.T) {
	withLink(t, func(t *testing.T, l *link) {
		l.setHanging(true)
		if waited := l.pour(bulk, 50, MB, 1000*MB); waited < stepTime/2 || waited > stepTime+holdInterval {
			t.Errorf("the node has waited %v", waited)
		}
		l.missing()
	})
}

func (l *link) sendTrailers() {
	l.toSite.do(func(f *http2.Framer) error {
		return f.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: []byte{0x88}, EndHeaders: true, EndStream: true})
	})
}

func TestEndOfTheStreamFollowsTheMessagesThatWait(t *testing.T) {
	withLink(t, func(t *testing.T, l *link) {
		l.setHanging(true)
		l.pour(bulk, 300, 10*kB, MB)
		l.sendTrailers()
		<-time.After(drainTime / 2)
		if missing := l.missing(); len(missing) > 0 || !l.hasEnded {
			t.Errorf("missing: %v; the stream has ended: %t", missing, l.hasEnded)
		}
	})
}

func TestLinkThatEndsLosesWhatWaitsAndCountsIt(t *testing.T) {
	for name, c := range map[string]struct {
		end  func(*link)
		want error
	}{
		"the node ends the stream": {(*link).sendTrailers, errNotDrained},
		"the node dies":            {func(l *link) { _ = l.socket.Close() }, io.EOF},
		"the sidecar closes it":    {func(l *link) { _ = l.Close() }, net.ErrClosed},
		"the site resets it": {end: func(l *link) {
			l.toNode.do(func(f *http2.Framer) error { return f.WriteRSTStream(1, http2.ErrCodeCancel) })
		}},
	} {
		withLink(t, func(t *testing.T, l *link) {
			l.setHanging(true)
			l.pour(bulk, 300, 10*kB, MB)
			c.end(l)
			<-time.After(drainTime + time.Millisecond)
			state, totals := l.State(), l.queue.pool.Totals()
			l.with(func() {
				lost := uint64(300 - len(l.arrived[bulk]))
				if !errors.Is(l.err, c.want) || state != (State{Lost: lost}) || totals != (Totals{Bound: maxPoolBytes, Lost: lost}) {
					t.Errorf("%s: the site reads %v and lacks %d messages; the outbox has %+v, and the pool %+v", name, l.err, lost, state, totals)
				}
			})
		})
	}
}

// An operator restarts the node of a hung site, and must learn what that has cost.
func TestWhatAHungSiteNeverTookCountsAsDropped(t *testing.T) {
	withLink(t, func(t *testing.T, l *link) {
		l.setHanging(true)
		l.pour(bulk, 300, 10*kB, MB)
		<-time.After(stepTime)
		waiting := l.State().Messages
		_ = l.Close()
		if state := l.State(); waiting == 0 || state != (State{Dropped: uint64(waiting)}) {
			t.Errorf("%d messages have waited, and the outbox has %+v", waiting, state)
		}
	})
}

// The fleet's status tells of drops, and so of a backlog that a link's end has cost. A dead line has findings of its own.
func TestWhatWaitedForALineCountsAsDroppedUnlessItIsDead(t *testing.T) {
	for rate, isDropped := range map[int]bool{100 * kB: true, 1: false} {
		withLink(t, func(t *testing.T, l *link) {
			l.with(func() { l.lineRate = rate })
			l.pour(bulk, 300, 10*kB, 10*MB)
			<-time.After(2 * stepTime)
			waiting := uint64(l.State().Messages)
			_ = l.Close()
			if state := l.State(); waiting == 0 || state.Dropped+state.Lost != waiting || (state.Dropped > 0) != isDropped {
				t.Errorf("at %d B/s, %d messages have waited, and the outbox has %+v", rate, waiting, state)
			}
			<-time.After(24 * time.Hour) // The site's last read ends.
		})
	}
}

func TestWhatNoNodeWritesIsRefused(t *testing.T) {
	for want, write := range map[error]func(*http2.Framer) error{
		errPadding: func(f *http2.Framer) error { return f.WriteDataPadded(1, false, nil, []byte{0}) },
		errSecondStream: func(f *http2.Framer) error {
			return f.WriteHeaders(http2.HeadersFrameParam{StreamID: 3, BlockFragment: []byte{0x83}, EndHeaders: true})
		},
		errControlBytes: func(f *http2.Framer) error { return f.WriteGoAway(0, 0, make([]byte, maxControlBytes)) },
	} {
		withLink(t, func(t *testing.T, l *link) {
			if err := write(l.toNode.Framer); !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
		})
	}
}

// A site can cause such frames with pings of its own.
func TestFramesForASiteThatReadsNothingAreBounded(t *testing.T) {
	withLink(t, func(t *testing.T, l *link) {
		l.with(func() { l.lineRate = 1 })
		for range maxControlBytes / 8 {
			l.toSite.do(func(f *http2.Framer) error { return f.WritePing(true, [8]byte{}) })
		}
		<-time.After(time.Second)
		l.with(func() { l.lineRate = 0 })
		<-time.After(24 * time.Hour)
		l.with(func() {
			if !errors.Is(l.err, errControlBytes) {
				t.Errorf("the site reads %v", l.err)
			}
		})
	})
}
