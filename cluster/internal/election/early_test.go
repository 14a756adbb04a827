package election_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/cluster/internal/election"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const patience = 500 * time.Millisecond

// voter is c, a follower of a, with all that it sees of Raft and the others.
type voter struct {
	state              election.State
	connected, listens bool // These describe the leader.
	connectsDuringDial bool
	disconnected       chan struct{}
	stood              chan struct{}
}

func newVoter() (*voter, *election.Early) {
	v := &voter{
		state:        election.State{Term: 3, Leader: "a", LastTerm: 3, LastIndex: 8, Voters: []string{"a", "b", "c", "d", "e"}, FitToLead: true},
		disconnected: make(chan struct{}), stood: make(chan struct{}, 8),
	}
	return v, election.New(election.Options{ID: "c", Raft: v, Peers: v, Timeout: patience, Logger: hclog.NewNullLogger()})
}

func (v *voter) State() election.State         { return v.state }
func (v *voter) Connected(string) bool         { return v.connected }
func (v *voter) Disconnected() <-chan struct{} { return v.disconnected }

func (v *voter) RefusesConnections(context.Context, string) bool {
	v.connected = v.connected || v.connectsDuringDial
	return !v.listens
}

func (v *voter) VoterAgrees(context.Context, string, *slimcppb.MayStandRequest) bool { return true }

func (v *voter) Stand(context.Context, string, uint64) bool {
	v.stood <- struct{}{}
	return true
}

// stands ends the leader's connections, and reports whether the voter then stands at once.
func (v *voter) stands() bool {
	before := len(v.stood)
	v.disconnected <- struct{}{}
	synctest.Wait()
	return len(v.stood) > before
}

func question() *slimcppb.MayStandRequest {
	return &slimcppb.MayStandRequest{LeaderId: "a", Term: 3, LastTerm: 3, LastIndex: 8}
}

func TestWhomAVoterAgreesTo(t *testing.T) {
	for _, test := range []struct {
		name, candidate string
		change          func(*voter)
		want            bool
	}{
		{"an equal log with a smaller id", "b", func(*voter) {}, true},
		{"an equal log with a larger id", "d", func(*voter) {}, false},
		{"a larger id, if the voter's disk is slow", "d", func(v *voter) { v.state.SlowDisk = true }, true},
		{"a larger id, if the voter is unfit", "d", func(v *voter) { v.state.FitToLead = false }, true},
		{"a larger id, if the voter has timed out", "d", func(v *voter) { v.state.Leader = "" }, true},
		{"a longer log", "d", func(v *voter) { v.state.LastIndex = 7 }, true},
		{"a shorter log", "b", func(v *voter) { v.state.LastIndex = 9 }, false},
		{"a shorter log of a later term", "d", func(v *voter) { v.state.LastTerm, v.state.LastIndex = 2, 9 }, true},
		{"the leader is connected", "b", func(v *voter) { v.connected = true }, false},
		{"the leader connects during the dial", "b", func(v *voter) { v.connectsDuringDial = true }, false},
		{"the leader can be dialled", "b", func(v *voter) { v.listens = true }, false},
		{"a later term has begun", "b", func(v *voter) { v.state.Term = 4 }, false},
		{"another replica leads", "b", func(v *voter) { v.state.Leader = "e" }, false},
		{"the candidate has no vote", "aa", func(*voter) {}, false},
	} {
		v, early := newVoter()
		test.change(v)
		if got := early.AgreesToCandidate(t.Context(), test.candidate, question()); got != test.want {
			t.Errorf("%s: agreed is %v", test.name, got)
		}
	}
}

func TestAVoterThatHasAgreedDoesNotStand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v, early := newVoter()
		go early.Run(t.Context())
		if !early.AgreesToCandidate(t.Context(), "b", question()) {
			t.Fatal("it does not agree")
		}
		if v.stands() {
			t.Fatal("it stands against the voter that it agreed to")
		}
		<-time.After(2 * patience)
		if !v.stands() {
			t.Error("it does not stand when the other has long given up")
		}
	})
}

func TestAVoterThatStandsAgreesToNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v, early := newVoter()
		go early.Run(t.Context())
		if !v.stands() {
			t.Fatal("it does not stand")
		}
		if early.AgreesToCandidate(t.Context(), "b", question()) {
			t.Error("it agrees to a rival")
		}
	})
}

func TestOneOfTwoVotersDoesNotStand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v, early := newVoter()
		v.state.Voters = []string{"a", "c"}
		go early.Run(t.Context())
		if v.stands() {
			t.Error("it stands although nobody has confirmed its guess")
		}
	})
}
