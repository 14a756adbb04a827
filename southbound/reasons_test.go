package southbound_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/note"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
)

func (r *rig) evict(group, node string) {
	r.replica.as(r.t, &slimcppb.Command{Payload: &slimcppb.Command_Evict{Evict: &slimcppb.Evict{Group: group, Node: node}}})
}

// The client sends one message without waiting for the headers, and reads one, as upstream's tests do.
func TestRefusalIsTheFirstMessageAndSaysWhy(t *testing.T) {
	const failed = "domain authentication failed"
	run(t, func(t *testing.T, r *rig) {
		r.require(map[string]string{"a": secretOfA, "b": secretOfB})
		r.evict("b", "")
		used := token(t, secretOfA, "a", "n", 0)
		r.ask(proven("a", "n", used))
		routeList := &controllerpb.ControlMessage_RouteListRequest{RouteListRequest: &controllerpb.RouteListRequest{}}
		for what, c := range map[string]struct {
			first  *controllerpb.ControlMessage
			reason string
		}{
			"another message": {&controllerpb.ControlMessage{Payload: routeList}, "expected RegisterNodeRequest as the first message"},
			"no group":        {registerMessage(request("", "n")), "domain_name is required"},
			"unknown group":   {registerMessage(proven("c", "n", "wrong-secret")), failed},
			"wrong secret":    {registerMessage(proven("a", "n", "wrong-secret")), failed},
			"used token":      {registerMessage(proven("a", "n", used)), failed},
			"malformed id":    {registerMessage(request("a", "")), "malformed id: node id is empty"},
			"evicted":         {registerMessage(proven("b", "n", token(t, secretOfB, "b", "n", 0))), "the node or its domain is evicted"},
		} {
			n := r.open(true)
			id := n.send(c.first)
			message := n.next()
			if got := message.GetRegisterNodeResponse(); got.GetSuccess() || got.GetOriginalMessageId() != id || got.GetReason() != c.reason {
				t.Errorf("%s: the first message is %v, want the reason %q", what, message, c.reason)
			}
		}
	})
}

// transcript returns all that a refused client can read from its stream, apart from a greeting.
func (n *node) transcript() string {
	var lines []string
	for message := range n.inbox {
		if got := note.OfReplicaAck(message.GetAck()); endsLinks(got) {
			lines = append(lines, "a note that ends the links")
		}
		if response := message.GetRegisterNodeResponse(); response != nil {
			lines = append(lines, response.GetReason())
		}
	}
	return fmt.Sprintln(lines, <-n.ended)
}

func TestStrangerCannotTellWhetherAGroupExists(t *testing.T) {
	const guess = "a-guessed-secret-0123456789abcdef"
	run(t, func(t *testing.T, r *rig) {
		r.require(map[string]string{"known": secretOfA, "evicted": secretOfA, "has-evicted-node": secretOfA})
		r.evict("evicted", "")
		r.evict("has-evicted-node", "another")
		for _, headers := range [][]string{nil, {note.Header, note.New}} {
			var answers []string
			for _, group := range []string{"unknown", "known", "evicted", "has-evicted-node"} {
				for _, credentials := range []string{"", "junk", token(t, guess, group, "n", 0), token(t, guess, group, "n", 9*time.Hour)} {
					n := r.open(true, headers...)
					n.send(registerMessage(proven(group, "n", credentials)))
					answers = append(answers, n.transcript())
				}
			}
			if answers = slices.Compact(answers); len(answers) != 1 {
				t.Errorf("with the headers %q, the answers differ:\n%s", headers, strings.Join(answers, ""))
			}
		}
		bubble.Pass(time.Minute)
		if lockout := r.lockouts().Of("evicted/n", ""); lockout.GetCode() != "evicted" {
			t.Errorf("the operator is told %v", lockout)
		}
	})
}

func TestEvictedSidecarIsToldToEndItsLinks(t *testing.T) {
	for what, secrets := range map[string]map[string]string{"with a secret": {"a": secretOfA}, "removed": nil} {
		run(t, func(t *testing.T, r *rig) {
			r.require(map[string]string{"a": secretOfA})
			r.evict("a", "")
			r.require(secrets)
			if r.withSidecar(secretOfA).lastNote((*slimcppb.SidecarNote).GetEvicted) == nil {
				t.Errorf("%s: no note says that the group is evicted", what)
			}
		})
	}
}

// An operator changes the group's secret after the eviction of a node, whose sidecar may be cut off then.
func TestEvictedNodeWithAnEndedSecretIsToldToEndItsLinks(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.require(map[string]string{"a": secretOfB})
		r.evict("a", "1")
		if r.withSidecar(secretOfA).lastNote((*slimcppb.SidecarNote).GetEvicted) == nil {
			t.Error("no note says that the node is evicted")
		}
	})
}

func TestOnlySidecarsAndSilentClientsGetTheInitialAck(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		start := time.Now()
		if greeting := note.OfReplicaAck(r.open(true, note.Header, note.New).next().GetAck()).GetGreeting(); greeting == nil {
			t.Error("a sidecar is not greeted")
		}
		old := r.open(false) // A node before 3.6.1 waits for the headers.
		if _, err := old.stream.Header(); err != nil {
			t.Fatal(err)
		}
		go old.read()
		old.registered(old.send(registerMessage(request("a", "old"))))
		if waited := time.Since(start); waited > 0 {
			t.Errorf("a greeting and a registration took %s", waited)
		}
		old.answer(old.next())
		bubble.Pass(time.Second)
		old.silent()

		start = time.Now()
		silent := r.open(true)
		silent.ack()
		if waited := time.Since(start); waited == 0 || waited > 50*time.Millisecond {
			t.Errorf("a silent client got its Ack after %s", waited)
		}
		silent.registered(silent.send(registerMessage(request("a", "silent"))))
	})
}

func TestReplayedTokenCostsNoProposal(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.require(map[string]string{"a": secretOfA})
		asked := proven("a", "n", token(t, secretOfA, "a", "n", 0))
		for range 10 {
			r.ask(asked)
		}
		r.replica.mu.Lock()
		defer r.replica.mu.Unlock()
		others := func(command *slimcppb.Command) bool { return command.GetRegisterNode() == nil }
		if proposed := slices.DeleteFunc(slices.Clone(r.replica.commands), others); len(proposed) != 1 {
			t.Errorf("%d registrations are in the log", len(proposed))
		}
	})
}

func TestLockoutSaysWhetherItsNodeRetries(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.require(map[string]string{"a": secretOfA})
		r.withSidecar(secretOfB)
		for range 3 {
			r.ask(proven("a", "three-streams", "wrong"))
		}
		for range 6 {
			r.ask(proven("a", "new", "wrong"))
			bubble.Pass(2 * time.Second)
		}
		for _, pause := range []time.Duration{8, 8, 8, 60, 60, 60} {
			r.ask(proven("a", "restarted", "wrong"))
			bubble.Pass(pause * time.Second)
		}
		for id, want := range map[string]bool{"a/1": true, "a/new": true, "a/three-streams": false, "a/restarted": false} {
			if lockout := r.lockouts().Of(id, ""); lockout == nil || lockout.GetRetries() != want {
				t.Errorf("the lockout of %s is %v", id, lockout)
			}
		}
	})
}

// Only its credentials show whether a sidecar may be told to end its links.
func TestEvictedSidecarWaitsUntilItCanBeVerified(t *testing.T) {
	judge := &absent{}
	runWith(t, southbound.Options{Authenticator: judge}, func(t *testing.T, r *rig) {
		r.evict("a", "")
		n := r.withSidecar(secretOfA)
		synctest.Sleep(time.Second)
		if len(n.ended) > 0 {
			t.Fatal("the sidecar is refused before it can be verified")
		}
		judge.back.Store(true)
		bubble.Pass(time.Minute)
		if n.lastNote((*slimcppb.SidecarNote).GetEvicted) == nil {
			t.Error("no note says that the group is evicted")
		}
	})
}

// noValidSVIDs rejects every token.
type noValidSVIDs struct{}

func (noValidSVIDs) Prove(_, _, _ string) (string, error) { return "", errors.New("invalid token") }

// With SPIRE no group has a secret, so the lack of one does not show that a group has been removed.
func TestStrangerLearnsOfNoEvictionWithSPIRE(t *testing.T) {
	runWith(t, southbound.Options{SVIDs: noValidSVIDs{}}, func(t *testing.T, r *rig) {
		r.replica.as(t, &slimcppb.Command{Payload: &slimcppb.Command_SetFleetConfig{
			SetFleetConfig: &slimcppb.SetFleetConfig{Config: &slimcppb.FleetConfig{RegistrationAuth: fsm.SPIREAuth}},
		}})
		before := r.withSidecar(secretOfA).transcript()
		r.evict("a", "")
		if after := r.withSidecar(secretOfA).transcript(); after != before {
			t.Errorf("the answer was %q, and after the eviction is %q", before, after)
		}
	})
}
