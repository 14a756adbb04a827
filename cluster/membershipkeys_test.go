package cluster_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/cluster/peer"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/authority"
)

const (
	forRaft  = slimcppb.ConnectionKind_CONNECTION_KIND_RAFT
	forCalls = slimcppb.ConnectionKind_CONNECTION_KIND_RPC
)

// stolenKeys are for tests of what holds even against a caller that has the membership keys.
func (e *ensemble) stolenKeys() (newest peer.Keys) {
	for _, replica := range e.replicas {
		if keys := replica.Keys(); newest == nil || keys.Newest() > newest.Newest() {
			newest = keys
		}
	}
	return newest
}

// waitKeys waits until the running replicas require the newest key from each other.
func (e *ensemble) waitKeys() {
	e.tb.Helper()
	for _, replica := range e.replicas {
		for name, other := range e.replicas {
			eventually(e.tb, name+" has reported the newest key", func() bool {
				record, ok := replica.View().Replica(other.ReplicaID())
				return ok && record.MembershipKey == e.stolenKeys().Newest() && replica.RequiredKey(other.ReplicaID()) == record.MembershipKey
			})
		}
	}
}

// impostor listens under a name, says what it likes of itself, and answers every hello as
// admit says.
func (e *ensemble) impostor(name string, hello *slimcppb.Hello, keys peer.Keys, admit func() error) *peer.Port {
	port := peer.NewPort(peer.Options{
		Listener: e.network.listen(e.tb, name), Dial: e.network.dial(name), Keys: keys, Logger: quiet(e.tb),
		Hello:   func() *slimcppb.Hello { return proto.CloneOf(hello) },
		Admit:   func(context.Context, *slimcppb.Hello) error { return admit() },
		Refused: func(*slimcppb.HelloAnswer, error) {},
	})
	e.tb.Cleanup(func() { _ = port.Close() })
	return port
}

func anybody() error { return nil }

// guessedKeys have the right indexes.
type guessedKeys struct{ peer.Keys }

func (guessedKeys) Key(uint64) []byte { return make([]byte, fsm.MembershipKeyBytes) }

// A replica that has just started has no leader and no state. The ids of the cluster
// and of its members do not get anybody in, nor does a key from before a removal.
func TestProofOfMembership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		e.waitKeys()
		clusterID, member, outdated := e.replicas["a"].ClusterID(), e.replicas["b"].ReplicaID(), e.replicas["c"].Keys()
		e.kill("c")
		eventually(t, "c is removed", func() bool { return e.replicas[e.leader()].Remove(t.Context(), "c") == nil })
		e.waitKeys()
		current := e.stolenKeys()
		e.kill("a")
		e.kill("b")
		e.start("a")
		dial := func(id string, keys peer.Keys, kind slimcppb.ConnectionKind) error {
			port := e.impostor("x", &slimcppb.Hello{ClusterId: clusterID, ReplicaId: id, BootId: "x", Boots: 1000, Advertise: "x:1"}, keys, anybody)
			defer func() { _ = port.Close() }()
			_, _, err := port.Dial(t.Context(), kind, "a:1")
			return err
		}
		for name, keys := range map[string]peer.Keys{"no key": nil, "a guessed key": guessedKeys{current}, "an outdated key": outdated} {
			for what, err := range map[string]error{
				"Raft, as an unknown replica": dial("x-00000001", keys, forRaft),
				"Raft, as a member":           dial(member, keys, forRaft),
				"calls, as a member":          dial(member, keys, forCalls),
			} {
				if !errors.Is(err, peer.ErrUnproven) {
					t.Errorf("%s, with %s: %v", what, name, err)
				}
			}
		}
		if err := dial("x-00000001", current, forRaft); err != nil {
			t.Errorf("a replica that joined meanwhile: %v", err)
		}
		// Had a believed in the thousandth start of b, it would tell the real one to stop.
		waitReady(t, e.start("b"))
	})
}

// Whoever gets the address of a dead member cannot tell the others to stop, and gets
// none of the log.
func TestProofOfWhoAnswers(t *testing.T) {
	t.Parallel()
	for _, answer := range []error{peer.ErrRemoved, peer.ErrDuplicate, nil} {
		t.Run(fmt.Sprint(answer), func(t *testing.T) {
			e := newEnsemble(t)
			e.form("a", "b")
			e.waitKeys()
			a, b := e.replicas["a"], e.replicas["b"]
			e.kill("b")
			eventually(t, "a has no leader", func() bool { known, _ := a.LeaderKnown(); return !known })
			e.impostor("b", &slimcppb.Hello{ClusterId: a.ClusterID(), ReplicaId: b.ReplicaID(), BootId: "x"}, guessedKeys{b.Keys()}, func() error { return answer })
			eventually(t, "a has dialled the impostor", func() bool {
				return errors.Is(a.DialMember(t.Context(), b.ReplicaID()), cmp.Or(answer, peer.ErrUnproven))
			})
			if err := a.Err(); err != nil {
				t.Errorf("a has stopped: %v", err)
			}
		})
	}
}

// Anybody may ask to join, but not under the id of a member. What answers at the new
// address has the keys, as a forwarder to the member would seem to.
func TestProofForANewAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		e.waitKeys()
		c := e.replicas["c"]
		e.kill("c")
		e.impostor("x", &slimcppb.Hello{ClusterId: c.ClusterID(), ReplicaId: c.ReplicaID(), BootId: "x"}, c.Keys(), anybody)
		eventually(t, "the request is refused", func() bool {
			_, err := slimcppb.NewReplicaServiceClient(e.connAs(e.leader(), "", c.ReplicaID())).Join(t.Context(),
				&slimcppb.JoinRequest{ReplicaId: c.ReplicaID(), BootId: "x", Advertise: "x:1", Schema: fsm.SchemaVersion})
			if err == nil {
				t.Fatal("a stranger has moved a member")
			}
			return strings.Contains(err.Error(), peer.ErrUnproven.Error())
		})
	})
}

// The certificate of a removed replica does not join under a new id.
func TestRemovedNameNeedsPermission(t *testing.T) {
	t.Parallel()
	ca, e := authority.New(t), newEnsemble(t)
	start := func(name string) *cluster.Replica {
		return e.start(name, withCertificate(t, ca, name, cluster.IdentityRequire, name, name+".slim.test"))
	}
	a := start("a")
	start("b")
	e.unite("a", "b")
	eventually(t, "b is removed", func() bool { e.transfer("a"); return a.Remove(t.Context(), "b") == nil })
	e.kill("b")
	delete(e.dirs, "b")
	b := start("b")
	if err := b.Join(t.Context(), "a:1"); err == nil || !strings.Contains(err.Error(), "cluster allow b") {
		t.Fatalf("join: %v", err)
	}
	propose(t, a, &slimcppb.Command{Payload: &slimcppb.Command_AllowReplica{AllowReplica: &slimcppb.AllowReplica{Name: "b"}}})
	e.join("b", "a")
}

func TestStatusShowsCertificatesWithoutTheName(t *testing.T) {
	t.Parallel()
	ca, e := authority.New(t), newEnsemble(t)
	a := e.start("a", withCertificate(t, ca, "a", cluster.IdentityWarn, "a", "a.slim.test"))
	e.start("b", withCertificate(t, ca, "b", cluster.IdentityWarn, "b"))
	e.unite("a", "b")
	unnamed := slices.DeleteFunc(a.Status(t.Context()).Members, func(m cluster.MemberStatus) bool { return !m.CertificateUnnamed })
	if len(unnamed) != 1 || fsm.ReplicaName(unnamed[0].ReplicaID) != "b" {
		t.Errorf("%+v", unnamed)
	}
}
