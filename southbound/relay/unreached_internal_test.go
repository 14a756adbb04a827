package relay

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
)

// end returns where the reason comes for which a stream of events ends.
func end(stream slimcppb.RelayService_EventsClient) <-chan error {
	ended := make(chan error, 1)
	go func() {
		for {
			if _, err := stream.Recv(); err != nil {
				ended <- err
				return
			}
		}
	}()
	return ended
}

func tick() *slimcppb.RelayEvent {
	return &slimcppb.RelayEvent{Event: &slimcppb.RelayEvent_Tick{Tick: &slimcppb.Tick{}}}
}

// A replica that attaches again is told on its former stream, which may hang.
func TestAFormerAttachmentIsEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, stop := lead(t, "leader", "other")
		defer stop()
		stream, err := l.attach(t, "first")
		if err != nil {
			t.Fatal(err)
		}
		former := end(stream)
		if _, err := l.attach(t, "second"); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		select {
		case err := <-former:
			if got := status.Convert(err).Message(); got != errRelayReplaced.Error() {
				t.Errorf("the former stream ended with %q", got)
			}
		default:
			t.Error("the former stream is open")
		}
	})
}

// Nobody departs for a while after a replica was reached: the leader's work is told.
func TestTheLeadersWorkIsToldWhoAttached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, stop := lead(t, "leader", "other")
		defer stop()
		var told atomic.Value
		defer l.router.Observe(&southbound.Hooks{Attached: func(replicaID string) { told.Store(replicaID) }})()
		if _, err := l.attach(t, "token"); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if got := told.Load(); got != "other" {
			t.Errorf("told of %v", got)
		}
	})
}

// The sessions of a replica are over when nothing was heard of it for replica_grace,
// whether its connection ends or hangs, and not before. What it registers through
// another leader meanwhile has the whole time again (protocol D2).
func TestAReplicaIsGivenUpWhenItWasNotHeardOf(t *testing.T) {
	for how, ends := range map[string]bool{"the connection ends": true, "the connection hangs": false} {
		t.Run(how, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, stop := lead(t, "leader", "other")
				defer stop()
				l.register(t, "n", fsm.SessionName{ReplicaID: "other", BootID: "boot", Counter: 1})
				stream, err := l.attachWith(t, &slimcppb.Attach{Token: "token", BootId: "boot", Counter: 1, Live: []uint64{1}})
				if err != nil {
					t.Fatal(err)
				}
				bubble.Pass(4 * time.Second)
				if err := stream.Send(tick()); err != nil {
					t.Fatal(err)
				}
				bubble.Pass(500 * time.Millisecond)
				if ends {
					if err := stream.CloseSend(); err != nil {
						t.Fatal(err)
					}
				}
				bubble.Pass(4 * time.Second)
				if reason, over := l.over(t, "n"); over {
					t.Errorf("the session is over (%v) 4.5 s after the replica was heard of", reason)
				}
				bubble.Pass(time.Second)
				if reason, over := l.over(t, "n"); !over || reason != slimcppb.LossReason_LOSS_REASON_UNREACHABLE {
					t.Errorf("5.5 s after the replica was heard of the session is over: %v (%v)", over, reason)
				}
				bubble.Pass(time.Minute)
				l.register(t, "again", fsm.SessionName{ReplicaID: "other", BootID: "boot", Counter: 2})
				bubble.Pass(4500 * time.Millisecond)
				if _, over := l.over(t, "again"); over {
					t.Error("a session that the log took since is over after 4.5 s")
				}
				bubble.Pass(time.Second)
				if _, over := l.over(t, "again"); !over {
					t.Error("a session that the log took since is not over after 5.5 s")
				}
			})
		})
	}
}

// A leader that stood still has not heard its replicas meanwhile. It lets none of them
// go for that.
func TestLeaderThatStoodStillKeepsItsAttachments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := &lone{id: "leader", store: fsm.New()}
		c, stop := leader.watching(t)
		defer stop()
		a := newAttachment(c, "other")
		a.attach(&slimcppb.Attach{BootId: "boot", Counter: 1, Live: []uint64{1}})
		slow := sync.OnceFunc(func() { bubble.Pass(10 * time.Minute) })
		pause := c.sleep
		c.sleep = func(ctx context.Context, d time.Duration) bool {
			slow() // the machine sleeps, or the process is stopped
			return pause(ctx, d)
		}
		c.running.Go(c.watchReplicas)
		bubble.Pass(10*time.Minute + 2*time.Second)
		if c.attachmentOf("other") != a {
			t.Error("a replica was let go by a leader that had stood still")
		}
		bubble.Pass(10 * time.Second)
		if c.attachmentOf("other") != nil {
			t.Error("a replica that says nothing is attached yet")
		}
	})
}

// What a replica says in a former attachment about its end is not about the present one.
func TestAFormerAttachmentDoesNotDrainThePresentOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, stop := lead(t, "leader", "other")
		defer stop()
		if _, err := l.attach(t, "first"); err != nil {
			t.Fatal(err)
		}
		former := l.router.currentRegistry().attachmentOf("other")
		if _, err := l.attach(t, "second"); err != nil {
			t.Fatal(err)
		}
		former.handleEvent(&slimcppb.RelayEvent{Event: &slimcppb.RelayEvent_Draining{Draining: &slimcppb.Draining{}}})
		if l.attachedAndDraining("other") {
			t.Error("the present attachment is taken for one of a replica that stops")
		}
	})
}

// hanging is a leader that answers an attach and says nothing more.
type hanging struct {
	slimcppb.UnimplementedRelayServiceServer
	attached atomic.Int64
}

func (h *hanging) Events(stream slimcppb.RelayService_EventsServer) error {
	h.attached.Add(1)
	err := stream.Send(&slimcppb.RelaySignal{Signal: &slimcppb.RelaySignal_Attached{Attached: &slimcppb.Attached{Term: 1}}})
	<-stream.Context().Done()
	return err
}

func (h *hanging) Calls(stream slimcppb.RelayService_CallsServer) error {
	<-stream.Context().Done()
	return nil
}

// A follower whose leader says nothing for five seconds attaches again: a connection may
// hang without an end.
func TestAFollowerLeavesASilentLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader, server, listener := &hanging{}, grpc.NewServer(), bufconn.Listen(1<<20)
		slimcppb.RegisterRelayServiceServer(server, leader)
		conn, err := grpc.NewClient("passthrough:///leader", grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }))
		if err != nil {
			t.Fatal(err)
		}
		own := &lone{id: "other", store: fsm.New()}
		service := southbound.New(southbound.Options{Proposer: own, Store: own.store})
		defer service.Close()
		peers := &following{leader: &leading{lone: &lone{id: "leader"}, conn: conn}}
		relay := New(Options{Service: service, Peers: peers})
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = server.Serve(listener) })
		running.Go(func() { relay.Run(ctx) })
		defer func() {
			cancel()
			server.Stop()
			_ = conn.Close()
			running.Wait()
		}()
		bubble.Pass(4 * time.Second)
		if got, leaderID := leader.attached.Load(), relay.Attached(); got != 1 || leaderID != "leader" {
			t.Errorf("after 4 s it attached %d times, and is attached to %q", got, leaderID)
		}
		peers.follow(peers.leader) // news of the same leader gives it no more time
		bubble.Pass(2 * time.Second)
		if got := leader.attached.Load(); got != 2 {
			t.Errorf("after 6 s it attached %d times", got)
		}
	})
}
