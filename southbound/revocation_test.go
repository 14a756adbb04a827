package southbound_test

import (
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/slim-cp/slim-cp/internal/auth"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/note"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
)

// withSecret registers a node of the group a that has no sidecar.
func (r *rig) withSecret(id, secret string) *node {
	r.t.Helper()
	n, success := r.ask(proven("a", id, token(r.t, secret, "a", id, 0)))
	if !success {
		r.t.Fatalf("node %s is refused", id)
	}
	n.answer(n.next())
	return n
}

// withSidecar registers the node a/1 as a sidecar does whose links have no mTLS.
func (r *rig) withSidecar(secret string) *node {
	n := r.open(true, note.Header, note.New)
	n.send(registerMessage(proven("a", "1", token(r.t, secret, "a", "1", 0))))
	synctest.Wait()
	return n
}

func (r *rig) changeSecretOfA(secret string, keepOld time.Duration) {
	r.setSecret(&slimcppb.GroupSecret{Group: "a", Secret: []byte(secret)}, keepOld)
}

// lastNote reads what the node has been sent, and returns the last of the notes for its sidecar that match.
func (n *node) lastNote(matches func(*slimcppb.SidecarNote) bool) (last *slimcppb.SidecarNote) {
	synctest.Wait()
	for len(n.inbox) > 0 {
		if got := note.OfReplicaAck((<-n.inbox).GetAck()); matches(got) {
			last = got
		}
	}
	return last
}

// expectServedFor answers the probes of nodes for a time, and fails if a stream ends or a node loses its links.
func expectServedFor(span time.Duration, nodes ...*node) {
	for range span / time.Second {
		bubble.Pass(time.Second)
		for _, n := range nodes {
			for synctest.Wait(); len(n.inbox) > 0; {
				if m := <-n.inbox; m.GetConfigCommand().GetReconcile() {
					n.t.Fatalf("node %s is sent %v", n.id, m)
				} else if m.GetAck() == nil {
					n.answer(m)
				}
			}
			n.silent()
		}
	}
}

func (n *node) expectRevoked() {
	n.t.Helper()
	emptied := n.next()
	for !emptied.GetConfigCommand().GetReconcile() {
		emptied = n.next()
	}
	if command := emptied.GetConfigCommand(); len(command.GetConnectionsToCreate()) > 0 {
		n.t.Errorf("the node keeps its links: it is sent %v", emptied)
	}
	n.answer(emptied)
	if code := n.end(); code != codes.Aborted {
		n.t.Errorf("the stream ends with %v", code)
	}
}

func TestAReplacedSecretEndsItsStreams(t *testing.T) {
	for name, replace := range map[string]func(*rig){
		"by a command": func(r *rig) { r.changeSecretOfA(secretOfB, 0) },
		"by the file":  func(r *rig) { r.require(map[string]string{"a": secretOfB}) },
		"by none":      func(r *rig) { r.require(map[string]string{"b": secretOfB}) },
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, r *rig) {
				r.require(map[string]string{"a": secretOfA})
				n, start := r.withSecret("n", secretOfA), time.Now()
				replace(r)
				if n.expectRevoked(); time.Since(start) > time.Second {
					t.Errorf("it took %v", time.Since(start))
				}
			})
		})
	}
}

func TestOnlyTheStreamsOfAnOldSecretEndWithIt(t *testing.T) {
	run(t, func(_ *testing.T, r *rig) {
		r.require(map[string]string{"a": secretOfA})
		old := r.withSecret("old", secretOfA)
		r.changeSecretOfA(secretOfB, time.Minute)
		current, late := r.withSecret("current", secretOfB), r.withSecret("late", secretOfA)
		expectServedFor(50*time.Second, old, late, current)
		r.changeSecretOfA(secretOfB, time.Minute) // The old one gets more time.
		expectServedFor(59*time.Second, old, late, current)
		old.expectRevoked()
		late.expectRevoked()
		expectServedFor(2*time.Minute, current)
	})
}

func TestASecretThatIsPutBackInTimeEndsNoStream(t *testing.T) {
	run(t, func(_ *testing.T, r *rig) {
		r.require(map[string]string{"a": secretOfA})
		n := r.withSecret("n", secretOfA)
		r.changeSecretOfA(secretOfB, time.Minute)
		expectServedFor(30*time.Second, n)
		r.changeSecretOfA(secretOfA, time.Minute)
		expectServedFor(2*time.Minute, n)
		r.changeSecretOfA(secretOfB, 0)
		n.expectRevoked()
	})
}

// The leader may have given the old secret more time.
func TestAReplicaWithoutALeaderEndsNoStreamForAnExpiry(t *testing.T) {
	run(t, func(_ *testing.T, r *rig) {
		r.require(map[string]string{"a": secretOfA})
		n := r.withSecret("n", secretOfA)
		r.changeSecretOfA(secretOfB, 2*time.Second)
		r.replica.setLeader(false)
		expectServedFor(4*time.Second, n)
		r.replica.setLeader(true)
		n.expectRevoked()
	})
}

func TestTurningAuthenticationOnEndsNoStream(t *testing.T) {
	run(t, func(_ *testing.T, r *rig) {
		right, without := r.withSecret("right", secretOfA), r.join("a", "without")
		r.require(map[string]string{"a": secretOfA})
		expectServedFor(time.Minute, right, without)
		r.changeSecretOfA(secretOfB, 0)
		right.expectRevoked()
		expectServedFor(time.Minute, without)
	})
}

func TestASidecarHearsOfTheNewSecretAndOfTheRevocation(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.require(map[string]string{"a": secretOfA})
		n := r.withSidecar(secretOfA)
		r.changeSecretOfA(secretOfB, time.Minute)
		bubble.Pass(2 * time.Second)
		terms := n.lastNote(func(got *slimcppb.SidecarNote) bool { return got.GetTerms() != nil }).GetTerms()
		if terms.GetNewSecret() != auth.Fingerprint([]byte(secretOfB)) {
			t.Errorf("the terms are %v", terms)
		}
		bubble.Pass(time.Minute)
		for _, n := range []*node{n, r.withSidecar(secretOfA)} { // The second has been cut off, and comes back.
			if n.lastNote((*slimcppb.SidecarNote).GetSecretRevoked) == nil {
				t.Error("no note says that the secret is revoked")
			}
		}
	})
}

// endsLinks reports whether a note makes a sidecar give up its node's links.
func endsLinks(got *slimcppb.SidecarNote) bool { return got.GetEvicted() || got.GetSecretRevoked() }

func TestARefusedSidecarKeepsItsLinksUnlessItsLastSecretIsRevoked(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.require(map[string]string{"a": secretOfA})
		r.withSidecar(secretOfA)
		if got := r.withSidecar(secretOfB).lastNote(endsLinks); got != nil {
			t.Errorf("the note is %v", got)
		}
	})
}

func TestASecretThatWasRevokedBeforeTheUpgradeCostsNoLinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		playOn(t, replicaWithSchema(11), southbound.Options{}, func(t *testing.T, r *rig) {
			r.require(map[string]string{"a": secretOfA})
			r.replica.as(t, &slimcppb.Command{Payload: &slimcppb.Command_RegisterNode{RegisterNode: &slimcppb.RegisterNode{
				Session: &slimcppb.SessionName{ReplicaId: "older", BootId: "b", Counter: 1}, Group: "a", Node: "1",
				TokenHash: []byte{1}, Credential: "shared_secret:" + auth.Fingerprint([]byte(secretOfA)),
			}}})
			r.changeSecretOfA(secretOfB, 0)
			if got := r.withSidecar(secretOfA).lastNote(endsLinks); got != nil {
				t.Errorf("the note is %v", got)
			}
		})
	})
}

func TestTheListProvesOnlyALinkWhoseDiallerHasTheCurrentSecret(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.star()
		hub := r.withLinkKey("hub")
		dialler := func(secret string) {
			asked := proven("a", "1", token(t, secret, "a", "1", 0))
			asked.ConnectionDetails = []*controllerpb.ConnectionDetails{{Endpoint: "127.0.0.1:1"}}
			r.ask(asked)
		}
		provenLinks := func() []string {
			bubble.Pass(2 * time.Second)
			return hub.lastNote(func(got *slimcppb.SidecarNote) bool { return got.GetNeighbours() != nil }).GetNeighbours().GetProvenLinks()
		}
		wantProven := func(when string) {
			t.Helper()
			got := provenLinks()
			if link, _ := r.replica.store.View().LinkBetween("a", "hub"); len(got) != 1 || got[0] != link.ID {
				t.Errorf("%s, the proven links are %q", when, got)
			}
		}
		dialler(secretOfA)
		wantProven("at first")
		r.changeSecretOfA(secretOfB, time.Hour)
		if got := provenLinks(); len(got) > 0 {
			t.Errorf("with the old secret, the proven links are %q", got)
		}
		dialler(secretOfB)
		wantProven("with the new secret")
	})
}
