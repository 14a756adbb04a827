package pacing_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/sidecar/links/pacing"
	"github.com/slim-cp/slim-cp/test/rig/suite"
)

const (
	kbit, mbit = 1000 / 8, 1000_000 / 8 // bytes a second
	// deepBuffer is what Linux lets a socket take.
	deepBuffer   = 4 << 20
	segmentBytes = 4 << 10
)

// way is one direction of a connection. Its sender's socket takes so many bytes that are not sent yet.
type way struct {
	rate, unsent int
	delay        time.Duration
}

// carry moves bytes between two pipes, in fake time.
func (w way) carry(ctx context.Context, from io.Reader, to io.Writer) {
	type segment struct {
		bytes   []byte
		arrives time.Time
	}
	flying := make(chan segment, 1<<16)
	go func() {
		for s := range flying {
			if waitUntil(ctx, s.arrives) {
				_, _ = to.Write(s.bytes) // It fails only at the end of the test.
			}
		}
	}()
	defer close(flying)
	for idle := time.Now(); waitUntil(ctx, idle.Add(-w.takes(w.unsent))); {
		buffer := make([]byte, segmentBytes)
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		idle = time.Now().Add(max(time.Until(idle), 0) + w.takes(n))
		flying <- segment{buffer[:n], idle.Add(w.delay)}
	}
}

func (w way) takes(bytes int) time.Duration {
	return time.Duration(bytes) * time.Second / time.Duration(w.rate)
}

func waitUntil(ctx context.Context, at time.Time) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(time.Until(at)):
		return true
	}
}

// connect returns the two ends of a connection.
func connect(t *testing.T, there, back way) (near, far net.Conn) {
	t.Helper()
	near, a := net.Pipe()
	far, b := net.Pipe()
	t.Cleanup(func() { _, _ = a.Close(), b.Close() })
	go there.carry(t.Context(), a, b)
	go back.carry(t.Context(), b, a)
	return near, far
}

func paced(line, node net.Conn) { pacing.Relay(line, node, func(run func()) { run() }) }

// copyBothWays is what Relay is compared with.
func copyBothWays(line, node net.Conn) {
	go func() { _, _ = io.Copy(line, node) }()
	_, _ = io.Copy(node, line)
}

// oneConnection is a listener.
type oneConnection struct {
	net.Conn
	accepted chan net.Conn
	close    sync.Once
}

func (l *oneConnection) Addr() net.Addr { return l.LocalAddr() }

func (l *oneConnection) Close() error {
	l.close.Do(func() { close(l.accepted) })
	return nil
}

func (l *oneConnection) Accept() (net.Conn, error) {
	if conn, ok := <-l.accepted; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

// transfer is a message from the site to the hub, one from the hub to the site, or both at once.
type transfer struct{ up, down int }

// over returns how long a transfer takes, and the longest wait of a small request and its answer meanwhile.
// These stand for pings. The two ends have the windows of real nodes.
func (x transfer) over(t *testing.T, rate int, roundTrip time.Duration, join func(line, node net.Conn)) (took, longest time.Duration) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		loopback := way{rate: 10_000 * mbit, unsent: deepBuffer}
		ofSite, line := connect(t, way{rate, deepBuffer, roundTrip / 2}, way{rate, 32 << 10, roundTrip / 2})
		node, ofHub := connect(t, loopback, loopback)
		go join(line, node)
		site := startEnds(t, ofSite, ofHub, x.down)
		done, began := make(chan struct{}), time.Now()
		var messages sync.WaitGroup
		messages.Go(func() { ask(t, site, "/up", x.up, 0) })
		messages.Go(func() { ask(t, site, "/down", 0, x.down) })
		go func() { messages.Wait(); took = time.Since(began); close(done) }()
		for {
			select {
			case <-done:
				return
			case <-time.After(time.Second):
				asked := time.Now()
				ask(t, site, "/ping", 0, 0)
				longest = max(longest, time.Since(asked))
			}
		}
	})
	return took, longest
}

// startEnds returns the site's client. The hub answers /down with so many bytes.
func startEnds(t *testing.T, ofSite, ofHub net.Conn, down int) *http.ClientConn {
	t.Helper()
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	listener := &oneConnection{Conn: ofHub, accepted: make(chan net.Conn, 1)}
	listener.accepted <- ofHub
	hub := &http.Server{
		Protocols: &protocols,
		HTTP2:     &http.HTTP2Config{MaxReceiveBufferPerConnection: 1 << 20, MaxReceiveBufferPerStream: 1 << 20, MaxReadFrameSize: 16 << 10},
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			if r.URL.Path == "/down" {
				_, _ = w.Write(make([]byte, down))
			}
		}),
	}
	go func() { _ = hub.Serve(listener) }()
	site, err := (&http.Transport{
		Protocols:   &protocols,
		HTTP2:       &http.HTTP2Config{MaxReceiveBufferPerConnection: 4<<20 - 1, MaxReceiveBufferPerStream: 2 << 20, MaxReadFrameSize: 16 << 10},
		DialContext: func(context.Context, string, string) (net.Conn, error) { return ofSite, nil },
	}).NewClientConn(t.Context(), "http", "hub.test:80")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = site.Close(), hub.Close() })
	return site
}

func ask(t *testing.T, site *http.ClientConn, path string, send, expect int) {
	t.Helper()
	request, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://hub.test"+path, bytes.NewReader(make([]byte, send)))
	answer, err := site.RoundTrip(request)
	if err != nil {
		t.Errorf("%s: %v", path, err)
		return
	}
	defer answer.Body.Close()
	if got, err := io.Copy(io.Discard, answer.Body); err != nil || got != int64(expect) {
		t.Errorf("%s: got %d of %d bytes: %v", path, got, expect, err)
	}
}

func TestPingsOvertakeALargeMessageOnASlowNetwork(t *testing.T) {
	const message, pingTimeout = 3_500_000, 5 * time.Second
	for _, rate := range []int{512 * kbit, 1 * mbit, 2 * mbit} {
		t.Run(fmt.Sprintf("%d kbit", rate/kbit), func(t *testing.T) {
			x := transfer{up: message}
			alone, behindAll := x.over(t, rate, 50*time.Millisecond, copyBothWays)
			took, longest := x.over(t, rate, 50*time.Millisecond, paced)
			if longest > pingTimeout*3/4 || longest > behindAll*2/3 || took > alone*21/20 {
				t.Errorf("a ping waits %v and the message takes %v; without pacing, %v and %v", longest, took, behindAll, alone)
			}
		})
	}
}

func TestPacingCostsOnlyAFewRoundTrips(t *testing.T) {
	suite.Long(t)
	const message = 16 << 20
	for _, roundTrip := range []time.Duration{100 * time.Millisecond, 700 * time.Millisecond} {
		for _, x := range []transfer{{up: message}, {down: message}, {message, message}} {
			t.Run(fmt.Sprintf("%+v at %v", x, roundTrip), func(t *testing.T) {
				alone, _ := x.over(t, 1000*mbit, roundTrip, copyBothWays)
				if took, _ := x.over(t, 1000*mbit, roundTrip, paced); took > alone+6*roundTrip {
					t.Errorf("the transfer takes %v, and %v without pacing", took, alone)
				}
			})
		}
	}
}
