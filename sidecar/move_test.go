package sidecar_test

import (
	"context"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/network/dial"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/sidecar"
	"github.com/slim-cp/slim-cp/southbound/note"
)

// limit is how long a sidecar bears silence on a line without delay.
const limit = 1500 * time.Millisecond

// movingRig is a sidecar whose replica, cp-1, has agreed to beat. The test answers each of its probes.
type movingRig struct {
	*rig
	node, replica *end
	// bytesPerSecond slows what the sidecar reads on its first connection, unless it is 0.
	bytesPerSecond atomic.Int64
	dialled        sync.Once
}

// slowLine delivers a hundred bytes at a time.
type slowLine struct {
	net.Conn
	bytesPerSecond *atomic.Int64
}

func (l slowLine) Read(p []byte) (int, error) {
	n, err := l.Conn.Read(p[:min(len(p), 100)])
	if rate := l.bytesPerSecond.Load(); rate > 0 {
		<-time.After(time.Duration(n) * time.Second / time.Duration(rate))
	}
	return n, err
}

func withHeartbeats(t *testing.T, terms *slimcppb.HoldTerms, play func(*testing.T, *movingRig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		r := &movingRig{rig: &rig{t: t, listener: bufconn.Listen(64 << 10), streams: make(chan *end, 64)}}
		southbound, server := bufconn.Listen(64<<10), grpc.NewServer(grpc.StaticStreamWindowSize(64<<10))
		controllerpb.RegisterControllerServiceServer(server, r.rig)
		go func() { _ = server.Serve(southbound) }()
		t.Cleanup(server.Stop)
		network := grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			conn, err := southbound.DialContext(ctx)
			r.dialled.Do(func() { conn = slowLine{conn, &r.bytesPerSecond} })
			return conn, err
		})
		r.Sidecar = sidecar.New(sidecar.Options{
			Logger: hclog.NewNullLogger(),
			Connect: func(_ context.Context, options ...grpc.DialOption) (*grpc.ClientConn, error) {
				return dial.Endpoint{Address: "127.0.0.1:1"}.Dial(append(options, network)...)
			},
		})
		stopped := make(chan error)
		go func() { stopped <- r.Serve(t.Context(), r.listener, grpc.Creds(insecure.NewCredentials())) }()
		t.Cleanup(func() {
			r.bytesPerSecond.Store(0)
			if err := <-stopped; err != nil {
				t.Error(err)
			}
		})
		r.node, _ = r.connect(&controllerpb.RegisterNodeRequest{NodeId: "n"})
		r.replica, _ = r.accept()
		r.replica.send(greeting("cp-1", true))
		r.replica.send(note.NewAckMessage(&slimcppb.SidecarNote{Terms: terms}))
		r.replica.send(answer(true))
		r.node.next() // The sidecar asks for the names.
		play(t, r)
	})
}

func beating() *slimcppb.HoldTerms { return &slimcppb.HoldTerms{BeatMs: 1000} }

func greeting(replica string, ready bool) *message {
	return note.NewAckMessage(&slimcppb.SidecarNote{Greeting: &slimcppb.Greeting{ReplicaId: replica, Ready: ready}})
}

// beat sends a beat, and fails the test unless the same stamp comes back.
func (r *movingRig) beat(beat *slimcppb.Beat) {
	r.t.Helper()
	beat.Stamp = 7
	r.replica.send(note.NewAckMessage(&slimcppb.SidecarNote{Beat: beat}))
	if back := r.replica.next(); note.Of(back.GetAck()).GetBeat().GetStamp() != 7 {
		r.t.Fatalf("the beat is answered with %v", back)
	}
}

func (r *movingRig) announce(names int) {
	r.t.Helper()
	command := &controllerpb.ConfigurationCommand{}
	for range names {
		command.RoutesToSet = append(command.RoutesToSet, &controllerpb.Route{Name: fsm.Name{C0: "org", C1: "ns", C2: "app"}.Wire()})
	}
	r.node.send(&message{Payload: &controllerpb.ControlMessage_ConfigCommand{ConfigCommand: command}})
	if got := r.replica.next(); got.GetConfigCommand() == nil {
		r.t.Fatalf("the replica gets %v", got)
	}
}

// expectProbe returns the next probe, which must come after this time.
func (r *movingRig) expectProbe(after time.Duration) *end {
	r.t.Helper()
	began := time.Now()
	probe := within(r.t, r.streams)
	if time.Since(began) != after {
		r.t.Fatalf("the probe comes after %v, want %v", time.Since(began), after)
	}
	return probe
}

func (r *movingRig) expectNoProbe(during time.Duration) {
	r.t.Helper()
	if synctest.Sleep(during); len(r.streams) > 0 {
		r.t.Fatalf("the sidecar has probed %d times", len(r.streams))
	}
}

// expectDropped fails the test unless a probe ends without having said anything.
func (r *movingRig) expectDropped(probe *end) {
	r.t.Helper()
	if said := probe.next(); said != nil {
		r.t.Fatalf("the probe says %v", said)
	}
}

func TestSidecarMovesToTheReplicaThatAnswersItsProbe(t *testing.T) {
	withHeartbeats(t, beating(), func(t *testing.T, r *movingRig) {
		for range 5 {
			r.expectNoProbe(time.Second)
			r.beat(&slimcppb.Beat{RoundTripMs: 100})
		}
		lost := r.expectProbe(limit + 200*time.Millisecond) // A load balancer has led this one to cp-1.
		probe := r.expectProbe(250 * time.Millisecond)
		probe.send(greeting("cp-2", true))
		if request := probe.next().GetRegisterNodeRequest(); request.GetNodeId() != "n" {
			t.Fatalf("the sidecar registers %v", request)
		}
		r.expectDropped(lost)
		r.expectDropped(r.replica)

		// It watches the new replica, and knows it by its own name.
		probe.send(note.NewAckMessage(&slimcppb.SidecarNote{Terms: beating()}))
		again := r.expectProbe(limit)
		again.send(greeting("cp-2", true))
		r.expectDropped(again)
		if status := r.Status(); !status.Attached || status.Attachments != 2 || status.LinkReleases != 0 {
			t.Errorf("the sidecar is %+v", status)
		}
	})
}

func TestSidecarStaysUnlessAnotherReplicaIsReady(t *testing.T) {
	for what, first := range map[string]*message{
		"the same replica":       greeting("cp-1", true),
		"one that is unwell":     greeting("cp-2", false),
		"one without a greeting": {Payload: &controllerpb.ControlMessage_Ack{Ack: &controllerpb.Ack{Success: true}}},
	} {
		t.Run(what, func(t *testing.T) {
			withHeartbeats(t, beating(), func(t *testing.T, r *movingRig) {
				for range 10 {
					probe := within(t, r.streams)
					probe.send(first)
					r.expectDropped(probe)
				}
				r.beat(&slimcppb.Beat{})
				r.expectNoProbe(limit - time.Millisecond)
			})
		})
	}
}

func TestSidecarStaysIfItsReplicaSpeaksBeforeTheProbeIsAnswered(t *testing.T) {
	withHeartbeats(t, beating(), func(_ *testing.T, r *movingRig) {
		probe := r.expectProbe(limit)
		r.beat(&slimcppb.Beat{})
		probe.send(greeting("cp-2", true))
		r.expectDropped(probe)
		r.beat(&slimcppb.Beat{})
	})
}

func TestProbesThatHangAreBounded(t *testing.T) {
	withHeartbeats(t, beating(), func(t *testing.T, r *movingRig) {
		if synctest.Sleep(limit + 14*time.Second); len(r.streams) != 6 {
			t.Errorf("%d probes are under way", len(r.streams))
		}
	})
}

func TestReplicaWithoutHeartbeatsIsNeverSuspected(t *testing.T) {
	withHeartbeats(t, &slimcppb.HoldTerms{}, func(_ *testing.T, r *movingRig) {
		r.announce(1)
		r.expectNoProbe(20 * time.Second)
	})
}

func TestSidecarThatIsNoGatewayWatchesOnlyAfterAnAnnouncement(t *testing.T) {
	withHeartbeats(t, beating(), func(_ *testing.T, r *movingRig) {
		r.beat(&slimcppb.Beat{Last: true})
		r.expectNoProbe(5 * time.Second)
		r.announce(1)
		for beats := range 4 {
			r.expectNoProbe(time.Second)
			r.beat(&slimcppb.Beat{Last: beats == 3})
		}
		r.expectNoProbe(5 * time.Second)
		r.announce(1)
		r.beat(&slimcppb.Beat{Last: true}) // The replica has sent this before it read the announcement.
		r.expectProbe(limit)
	})
}

func TestLimitGrowsWithTheRoundTripUpToABound(t *testing.T) {
	for roundTripMs, want := range map[uint32]time.Duration{1200: limit + 2400*time.Millisecond, 1 << 31: limit + 10*time.Second} {
		withHeartbeats(t, beating(), func(_ *testing.T, r *movingRig) {
			r.beat(&slimcppb.Beat{RoundTripMs: roundTripMs})
			r.expectProbe(want)
		})
	}
	withHeartbeats(t, beating(), func(_ *testing.T, r *movingRig) {
		r.beat(&slimcppb.Beat{RoundTripMs: 4000})
		synctest.Sleep(2 * time.Second)
		r.beat(&slimcppb.Beat{})
		r.expectProbe(limit)
	})
}

func TestEachByteOfALongMessageCountsAsLife(t *testing.T) {
	withHeartbeats(t, beating(), func(t *testing.T, r *movingRig) {
		r.bytesPerSecond.Store(2000)
		r.replica.send(&message{MessageId: strings.Repeat("x", 20_000), Payload: &controllerpb.ControlMessage_ConfigCommand{}})
		began := time.Now()
		if r.node.next(); time.Since(began) < 9*time.Second {
			t.Fatalf("the message has taken only %v", time.Since(began))
		}
		r.expectNoProbe(0)
	})
}

// The test's server stands for a proxy that terminates HTTP/2: it reads on, and renews the window.
func TestWindowUpdatesOfAProxyAreNoLife(t *testing.T) {
	withHeartbeats(t, beating(), func(t *testing.T, r *movingRig) {
		for range 8 {
			r.announce(1000)
			synctest.Sleep(limit / 7)
		}
		if len(r.streams) == 0 {
			t.Error("the sidecar does not probe")
		}
	})
}
