package raftnet

import (
	"errors"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
)

// busyFollower returns the transport of a follower of b in term 9. Nothing reads its inbox, as if its
// main loop were waiting for the disk. hear gives the library a heartbeat of b in another term.
func busyFollower(t *testing.T) (transport *memberTransport, hear func(term uint64)) {
	t.Helper()
	config, store := raft.DefaultConfig(), raft.NewInmemStore()
	config.LocalID, config.Logger, config.HeartbeatTimeout, config.ElectionTimeout = "a", hclog.NewNullLogger(), time.Hour, time.Hour
	_, own := raft.NewInmemTransport("a")
	_, leader := raft.NewInmemTransport("b")
	leader.Connect("a", own)
	library, libraryErr := raft.NewRaft(config, &raft.MockFSM{}, store, store, raft.NewInmemSnapshotStore(), own)
	dir, err := datadir.Open(datadir.Options{Name: "a", OnCorruptionChange: func() {}, Logger: config.Logger})
	if err := errors.Join(libraryErr, err); err != nil {
		t.Fatal(err)
	}
	closed := make(chan struct{})
	t.Cleanup(func() { close(closed); _ = library.Shutdown().Error() })
	hear = func(term uint64) {
		if err := leader.AppendEntries("a", "a", &raft.AppendEntriesRequest{RPCHeader: bareHeader, Term: term}, &raft.AppendEntriesResponse{}); err != nil {
			t.Fatal(err)
		}
	}
	hear(9)
	gate := NewGate(GateOptions{Dir: dir, Logger: config.Logger})
	gate.Start(library)
	return &memberTransport{gate: gate, inbox: newInbox(closed), closed: closed, writeTime: func() time.Duration { return 0 }}, hear
}

func TestABusyFollowerAnswersOnlyItsLeaderInItsTerm(t *testing.T) {
	for name, c := range map[string]struct {
		caller           string
		term             uint64
		busyFor          time.Duration
		fenced           bool
		answered, leased bool
	}{
		"its leader":              {caller: "b", term: 9, answered: true, leased: true},
		"busy for long":           {caller: "b", term: 9, busyFor: maxBusy, answered: true},
		"another replica":         {caller: "c", term: 9},
		"an earlier term":         {caller: "b", term: 8},
		"a term that is unstored": {caller: "b", term: 10},
		"fenced meanwhile":        {caller: "b", term: 9, fenced: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				transport, _ := busyFollower(t)
				<-time.After(c.busyFor)
				answers := make(chan raft.RPCResponse, 1)
				go transport.deliverHeartbeat(c.caller, raft.RPC{RespChan: answers}, c.term)
				if synctest.Wait(); c.fenced {
					transport.gate.Dir.Fence("a reason")
				}
				select {
				case answer := <-answers:
					response, _ := answer.Response.(*raft.AppendEntriesResponse)
					if !c.answered || (answer.Error == nil) != c.leased || !saysBusy(response, answer.Error) {
						t.Errorf("it answers %+v, %v", response, answer.Error)
					}
				case <-time.After(Timeout):
					if c.answered {
						t.Error("it does not answer")
					}
				}
			})
		})
	}
}

func TestNoOtherAnswerSaysBusy(t *testing.T) {
	if saysBusy(&raft.AppendEntriesResponse{Success: true}, nil) {
		t.Error("the library's answer says busy")
	}
	// The library reuses the response, so a failed call leaves the earlier answer in it.
	if saysBusy(&raft.AppendEntriesResponse{Success: true, NoRetryBackoff: true}, os.ErrDeadlineExceeded) {
		t.Error("a timeout says busy")
	}
}

func TestAPatientConnWaitsOnlyWhileTheFollowerIsBusy(t *testing.T) {
	for busyFor, want := range map[time.Duration]time.Duration{0: Timeout, 5 * Timeout / 2: 3 * Timeout, time.Hour: Timeout + maxPatience} {
		synctest.Test(t, func(t *testing.T) {
			near, far := net.Pipe()
			defer func() { _ = far.Close() }()
			began := time.Now()
			conn := patientConn{Conn: near, isBusy: func() bool { return time.Since(began) < busyFor }}
			_ = conn.SetDeadline(began.Add(Timeout))
			if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(began) != want {
				t.Errorf("busy for %s: the read ends after %s with %v", busyFor, time.Since(began), err)
			}
		})
	}
}

func TestAConnectionThatNobodyReadsDoesNotCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		transport, _ := busyFollower(t)
		transport.connsByCaller = map[string]*callerConns{}
		transport.addCallerConn("b").Add(1)
		transport.addCallerConn("b")
		if <-time.After(busyAfter); !transport.Connected("b") {
			t.Error("the connection for heartbeats does not count")
		}
		if transport.removeCallerConn("b"); transport.Connected("b") {
			t.Error("the connection of the waiting request counts")
		}
	})
}

func TestAPreVoteThatWaitedForItsTermIsRefused(t *testing.T) {
	for termMeanwhile, want := range map[uint64]bool{9: true, 10: false} {
		synctest.Test(t, func(t *testing.T) {
			transport, hear := busyFollower(t)
			answers := make(chan raft.RPCResponse, 1)
			go transport.deliverVoteRequest(raft.RPC{Command: &raft.RequestPreVoteRequest{Term: 10}, RespChan: answers})
			synctest.Wait()
			hear(termMeanwhile)
			request := <-transport.inbox.requests
			request.Respond(&raft.RequestPreVoteResponse{Term: 10, Granted: true}, nil)
			if granted := (<-answers).Response.(*raft.RequestPreVoteResponse).Granted; granted != want {
				t.Errorf("in term %d it is granted: %t", termMeanwhile, granted)
			}
		})
	}
}
