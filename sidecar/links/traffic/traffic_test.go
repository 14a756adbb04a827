package traffic

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/net/http2"

	"github.com/slim-cp/slim-cp/internal/network/frames"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/sidecar/links/messages"
	"github.com/slim-cp/slim-cp/sidecar/links/outbox"
)

const (
	// These are the windows of real nodes.
	hubWindow, siteWindow = 1 << 20, 2 << 20

	flows, saturated, notTaken = slimcppb.Congestion_CONGESTION_NONE, slimcppb.Congestion_CONGESTION_SATURATED, slimcppb.Congestion_CONGESTION_NOT_TAKEN
)

func message(size int) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(size)), make([]byte, size)...)
}

// written returns the bytes of some frames.
func written(write func(*http2.Framer)) []byte {
	var wire bytes.Buffer
	write(http2.NewFramer(&wire, nil))
	return wire.Bytes()
}

func opening(stream uint32) []byte {
	return written(func(f *http2.Framer) {
		_ = f.WriteHeaders(http2.HeadersFrameParam{StreamID: stream, BlockFragment: []byte("ab"), EndHeaders: true})
	})
}

func settings(window uint32) []byte {
	return written(func(f *http2.Framer) {
		_ = f.WriteSettings(http2.Setting{ID: http2.SettingMaxFrameSize, Val: 16 << 10}, http2.Setting{ID: http2.SettingInitialWindowSize, Val: window})
	})
}

func data(stream uint32, payload []byte) []byte {
	return written(func(f *http2.Framer) { _ = f.WriteData(stream, false, payload) })
}

func update(stream uint32, credit int) []byte {
	return written(func(f *http2.Framer) { _ = f.WriteWindowUpdate(stream, uint32(credit)) })
}

// sample has five messages with 1,010 bytes, in two streams.
func sample() []byte {
	three := slices.Concat(message(1000), message(0), message(3))
	return slices.Concat([]byte(http2.ClientPreface), settings(siteWindow), opening(1), opening(3),
		data(1, three[:2]), data(3, message(7)), update(1, 5), data(1, three[2:1007]),
		written(func(f *http2.Framer) {
			_ = f.WritePing(false, [8]byte{})
			_ = f.WriteDataPadded(1, false, three[1007:], make([]byte, 9))
			_ = f.WriteData(3, true, message(0))
			_ = f.WriteRSTStream(1, http2.ErrCodeCancel)
		}),
		data(1, message(50)), data(5, message(50))) // One stream has ended, and the other has not begun.
}

func TestMessagesAreCountedHoweverTheyAreCut(t *testing.T) {
	wire := sample()
	for size := 1; size <= len(wire); size++ {
		e := newConnTracker()
		for read := range slices.Chunk(wire, size) {
			e.observe(received, read)
		}
		if got := e.directions[received].totals; got != (totals{messages: 5, bytes: 1010}) || e.directions[sent].initialStreamWindow != siteWindow {
			t.Fatalf("reads of %d: counted %+v, and the window is %d", size, got, e.directions[sent].initialStreamWindow)
		}
	}
}

func TestEndedStreamsMakeRoom(t *testing.T) {
	e := newConnTracker()
	e.observe(received, []byte(http2.ClientPreface))
	for id := uint32(1); id < 10*maxStreams; id += 2 {
		e.observe(received, slices.Concat(opening(id), data(id, message(hubWindow))))
		e.observe(sent, written(func(f *http2.Framer) { _ = f.WriteData(id, true, nil) }))
		e.observe(received, opening(id)) // These are trailers.
	}
	if got := e.directions[received].totals.messages; got != 5*maxStreams || e.isLowOnCredit(received) {
		t.Errorf("counted %d messages, and the sender is starved: %t", got, e.isLowOnCredit(received))
	}
}

func TestCallOutlastsTheClientsEndAndEndsWithTheServersTrailers(t *testing.T) {
	e := newConnTracker()
	e.observe(received, slices.Concat([]byte(http2.ClientPreface), opening(1)))
	e.observe(received, written(func(f *http2.Framer) { _ = f.WriteData(1, true, nil) }))
	e.observe(sent, data(1, message(siteWindow)))
	if got := e.directions[sent].totals.messages; got != 1 || !e.isLowOnCredit(sent) {
		t.Errorf("after the client's end: counted %d messages, and the sender is starved: %t", got, e.isLowOnCredit(sent))
	}
	e.observe(sent, written(func(f *http2.Framer) {
		_ = f.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: []byte("ab"), EndHeaders: true, EndStream: true})
	}))
	if e.isLowOnCredit(sent) {
		t.Error("the sender is starved after its trailers")
	}
}

// tape is a connection in memory.
type tape struct {
	net.Conn
	in, out bytes.Buffer
}

func (c *tape) Read(p []byte) (int, error) { return c.in.Read(p) }

func (c *tape) Write(p []byte) (int, error) { return c.out.Write(p) }

func FuzzMeterPassesAllAndStaysBounded(f *testing.F) {
	f.Add(sample(), slices.Concat(settings(hubWindow), update(1, 9), data(3, message(2))), uint8(6))
	f.Add([]byte("GET / HTTP/1.1\r\n\r\n"), []byte("HTTP/1.1 400 Bad Request\r\n\r\n"), uint8(0))
	crowded := []byte(http2.ClientPreface)
	for i := range uint32(maxStreams + 1) {
		crowded = append(crowded, opening(2*i+1)...)
	}
	f.Add(crowded, []byte{}, uint8(0))
	f.Fuzz(func(t *testing.T, in, out []byte, size uint8) {
		line, whole := &tape{}, newConnTracker()
		line.in.Write(in)
		c := &conn{Conn: line, tracker: newConnTracker()}
		var read []byte
		for buffer := make([]byte, int(size)+1); line.in.Len() > 0; {
			n, _ := c.Read(buffer)
			read = append(read, buffer[:n]...)
		}
		for part := range slices.Chunk(out, int(size)+1) {
			_, _ = c.Write(part)
		}
		whole.observe(received, in)
		whole.observe(sent, out)
		if !bytes.Equal(read, in) || !bytes.Equal(line.out.Bytes(), out) {
			t.Error("the bytes have changed")
		}
		for way, cut := range c.tracker.directions {
			if cut.totals != whole.directions[way].totals || len(cut.partialField) >= frames.SettingBytes || len(c.tracker.streams) > maxStreams {
				t.Errorf("cut: %+v, whole: %+v", cut, whole.directions[way])
			}
		}
	})
}

// link plays both nodes of one connection, in fake time.
type link struct {
	*Meter
	log     bytes.Buffer
	line    *tape
	counted net.Conn
	end     func()
	outbox  atomic.Pointer[outbox.State]
	// credit is what each sender has, and queued what its receiver has got and not taken.
	credit, queued, taken [2]int
	// rest is what is left of each sender's present message.
	rest [2][]byte
}

func withLink(t *testing.T, play func(*testing.T, *link)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		l := &link{}
		l.Meter = NewMeter(hclog.New(&hclog.LoggerOptions{Output: &l.log}))
		l.connect()
		defer func() { l.end() }()
		play(t, l)
	})
}

func (l *link) connect() {
	l.line, l.credit = &tape{}, [2]int{received: hubWindow, sent: siteWindow}
	l.outbox.Store(&outbox.State{})
	l.counted, l.end = l.Track(l.line, nil, "rome", func() outbox.State { return *l.outbox.Load() })
	l.pass(received, slices.Concat([]byte(http2.ClientPreface), settings(siteWindow), opening(1)))
	l.pass(sent, settings(hubWindow))
}

func (l *link) pass(way direction, wire []byte) {
	if way == sent {
		_, _ = l.counted.Write(wire)
		l.line.out.Reset()
		return
	}
	l.line.in.Write(wire)
	_, _ = io.Copy(io.Discard, l.counted)
}

// load is what a sender offers, and what its receiver takes at most, in bytes a second.
type load struct {
	way                   direction
	size, offered, drains int
}

// run returns credit as a node does: once what it has taken is half of what the sender has left.
func (l *link) run(x load, duration time.Duration) {
	const steps = 10
	for began := time.Now(); time.Since(began) < duration; <-time.After(time.Second / steps) {
		took := min(l.queued[x.way], x.drains/steps)
		l.queued[x.way] -= took
		if l.taken[x.way] += took; l.taken[x.way] > 0 && l.taken[x.way] >= l.credit[x.way]/2 {
			l.pass(x.way.reverse(), update(1, l.taken[x.way]))
			l.credit[x.way], l.taken[x.way] = l.credit[x.way]+l.taken[x.way], 0
		}
		for left := min(x.offered/steps, l.credit[x.way]); left > 0; {
			if len(l.rest[x.way]) == 0 {
				l.rest[x.way] = message(x.size - messages.PrefixBytes)
			}
			n := min(left, len(l.rest[x.way]))
			l.pass(x.way, data(1, l.rest[x.way][:n]))
			l.rest[x.way], left = l.rest[x.way][n:], left-n
			l.credit[x.way], l.queued[x.way] = l.credit[x.way]-n, l.queued[x.way]+n
		}
	}
}

func (l *link) flow(way direction) *slimcppb.Flow {
	synctest.Wait()
	rome := l.Report().GetNeighbours()[0]
	return [...]*slimcppb.Flow{received: rome.GetReceived(), sent: rome.GetSent()}[way]
}

func TestCongestionIsAWaitOfSeconds(t *testing.T) {
	const kB, MB = 1000, 1000_000
	for name, c := range map[string]struct {
		load
		want slimcppb.Congestion
	}{
		"a hub that takes nothing":           {load{received, 8 * kB, 200 * kB, 0}, notTaken},
		"a hub behind a slow line":           {load{received, kB, MB, 250 * kB}, notTaken},
		"large messages that queue for long": {load{received, 64 * kB, 5 * MB, 1250 * kB}, notTaken},
		"a hub that keeps up with little":    {load{received, kB, 20 * kB, MB}, flows},
		"one large message from a slow line": {load{received, 4 * MB, 125 * kB, MB}, flows},
		"a hub at full speed":                {load{received, 8 * kB, 4 * MB, MB}, flows},
	} {
		t.Run(name, func(t *testing.T) {
			withLink(t, func(t *testing.T, l *link) {
				l.run(c.load, 7*time.Second)
				if got := l.flow(c.way).GetCongestion(); got == notTaken {
					t.Errorf("after 7 s: %v", got)
				}
				l.run(c.load, 8*time.Second)
				for second := 15; second < 30; second++ {
					if got, back := l.flow(c.way).GetCongestion(), l.flow(c.way.reverse()).GetCongestion(); got != c.want || back != flows {
						t.Fatalf("after %d s: %v, and %v the other way; want %v", second, got, back, c.want)
					}
					l.run(c.load, time.Second)
				}
			})
		})
	}
}

func TestStallOutlastsAShortRespiteAndEndsSoonAfterItsCause(t *testing.T) {
	withLink(t, func(t *testing.T, l *link) {
		hung, well := load{received, 8000, 200_000, 0}, load{received, 8000, 200_000, 20 << 20}
		l.run(hung, 15*time.Second)
		l.run(well, time.Second)
		if got := l.flow(received).GetCongestion(); got != notTaken {
			t.Errorf("after a second: %v", got)
		}
		l.run(well, 2*time.Second)
		if got := l.flow(received).GetCongestion(); got != flows {
			t.Errorf("after three seconds: %v", got)
		}
		log := l.log.String()
		if strings.Count(log, "\n") != 2 || !strings.Contains(log, "[WARN]  the messages of a group wait") || !strings.Contains(log, "again: group=rome") {
			t.Errorf("the log is:\n%s", log)
		}
	})
}

func TestCreditThatAHealthyLinkLeavesOpenIsNoStall(t *testing.T) {
	withLink(t, func(t *testing.T, l *link) {
		l.pass(received, data(1, message(hubWindow/3+hubWindow/4))) // The node has not yet returned a third, and pacing delays a quarter.
		<-time.After(15 * time.Second)
		if got := l.flow(received).GetCongestion(); got != flows {
			t.Errorf("got %v", got)
		}
	})
}

func TestIdleConnectionOfTheSameGroupHidesNoStall(t *testing.T) {
	withLink(t, func(t *testing.T, l *link) {
		_, endIdle := l.Track(&tape{}, nil, "rome", emptyOutbox)
		defer endIdle()
		l.run(load{received, 8000, 400_000, 0}, 15*time.Second)
		if got := l.flow(received).GetCongestion(); got != notTaken {
			t.Errorf("got %v", got)
		}
	})
}

func TestStallEndsWithItsConnection(t *testing.T) {
	withLink(t, func(t *testing.T, l *link) {
		l.run(load{received, 8000, 400_000, 0}, 15*time.Second)
		before := l.flow(received).GetCongestion()
		l.end()
		l.connect()
		if got := l.flow(received).GetCongestion(); before != notTaken || got != flows {
			t.Errorf("the old connection has %v, and the new one %v", before, got)
		}
		if log := l.log.String(); strings.Count(log, "\n") != 2 || !strings.HasSuffix(log, "has ended with its connection: group=rome\n") {
			t.Errorf("the log is:\n%s", log)
		}
	})
}

func TestRatesAreOfTheLastTenSecondsAndTotalsOutlastAConnection(t *testing.T) {
	withLink(t, func(t *testing.T, l *link) {
		l.run(load{received, 1005, 20_100, 1 << 20}, 30*time.Second)
		if got := l.flow(received); got.GetMessagesPerSecond() < 19.7 || got.GetMessagesPerSecond() > 20.3 || got.GetBytesPerSecond() != 1000*got.GetMessagesPerSecond() {
			t.Errorf("at 20 messages a second: %v", got)
		}
		<-time.After(11 * time.Second)
		if got := l.flow(received); got.GetMessages() != 600 || got.GetBytes() != 600_000 || got.GetMessagesPerSecond() != 0 {
			t.Errorf("afterwards: %v", got)
		}
		_, endOther := l.Track(&tape{}, nil, "sofia", emptyOutbox)
		defer endOther()
		for away, want := range []uint64{600, 0} {
			l.end()
			<-time.After(time.Minute + time.Duration(away)*totalsLifetime)
			if got := l.Report().GetNeighbours(); len(got) != 1 || got[0].GetGroup() != "sofia" {
				t.Errorf("without Rome's connection the report has %v", got)
			}
			if l.connect(); l.flow(received).GetMessages() != want {
				t.Errorf("a new connection begins with %v, want %d messages", l.flow(received), want)
			}
		}
	})
}
