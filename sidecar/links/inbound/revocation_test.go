package inbound

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// claimed is a connection of the group a, whose dialler has named a link.
type claimed struct {
	net.Conn
	id       string
	isClosed bool
}

func (c *claimed) LinkID() string { return c.id }
func (c *claimed) Close() error   { c.isClosed = true; return nil }

type revocations struct{ *Gate }

func newRevocations() revocations { return revocations{New(Options{Logger: hclog.NewNullLogger()})} }

func (r revocations) admit(key, linkID string) *claimed {
	conn := &claimed{id: linkID}
	r.connections[conn] = &connection{Neighbour: Neighbour{"a", key}}
	r.setLink(conn, conn)
	return conn
}

// listOf returns the list in which the group a has the keys, the current one first.
func listOf(provenLink string, keys ...string) *slimcppb.NeighbourList {
	a := &slimcppb.Neighbour{Group: "a"}
	for _, key := range keys {
		a.Keys = append(a.Keys, []byte(key))
	}
	return &slimcppb.NeighbourList{Neighbours: []*slimcppb.Neighbour{a}, ProvenLinks: []string{provenLink}}
}

func TestOnlyAProvenLinkOutlastsItsKey(t *testing.T) {
	r := newRevocations()
	site, thief, silent := r.admit("first", "link"), r.admit("first", "other"), r.admit("first", "")
	r.DisconnectRevoked(listOf("link", "second", "first"), false)
	expect(t, "all stay while the old key is valid", !site.isClosed && !thief.isClosed && !silent.isClosed)
	r.DisconnectRevoked(listOf("link", "second"), false)
	expect(t, "only the proven link stays", !site.isClosed && thief.isClosed && silent.isClosed)
	r.DisconnectRevoked(listOf("none", "third", "second"), false)
	expect(t, "it rests on the key that it has inherited", !site.isClosed)
	r.DisconnectRevoked(listOf("none", "third"), false)
	expect(t, "it ends with that key", site.isClosed)
}

func TestALinkIDThatTwoConnectionsClaimProvesNothing(t *testing.T) {
	r := newRevocations()
	site := r.admit("first", "link")
	r.DisconnectRevoked(listOf("link", "second", "first"), false)
	thief, current := r.admit("first", "link"), r.admit("second", "link")
	r.DisconnectRevoked(listOf("link", "second"), false)
	expect(t, "each has only its own key", site.isClosed && thief.isClosed && !current.isClosed)
}

func TestAConnectionWhoseLinkWasContestedInheritsOnlyALaterKey(t *testing.T) {
	for want, keys := range map[bool][]string{true: {"second", "first"}, false: {"first"}} {
		r := newRevocations()
		conn, other := r.admit("first", "link"), r.admit(keys[0], "link")
		r.DisconnectRevoked(listOf("link", keys...), false)
		delete(r.connections, other)
		r.DisconnectRevoked(listOf("link", "second", "first"), false)
		r.DisconnectRevoked(listOf("link", "second"), false)
		expect(t, "only a contest during the change of keys closes it", conn.isClosed == want)
	}
}

func TestAKeptConnectionEndsWhenItsGroupGetsAnotherKey(t *testing.T) {
	r := newRevocations()
	conn := r.admit("first", "link")
	r.DisconnectRevoked(listOf("none", "second"), true)
	r.DisconnectRevoked(listOf("none", "third"), false)
	expect(t, "it is closed", conn.isClosed)
}

func TestAListThatRevokesNothingKeepsConnections(t *testing.T) {
	r := newRevocations()
	conn := r.admit("first", "link")
	r.DisconnectRevoked(listOf("none", "second"), true)
	r.DisconnectRevoked(listOf("none", "second"), false)
	expect(t, "it stays while its key is missing", !conn.isClosed)
	r.DisconnectRevoked(listOf("none", "first"), false)
	incomplete := listOf("none")
	incomplete.GetNeighbours()[0].KeysIncomplete = true
	r.DisconnectRevoked(incomplete, false)
	expect(t, "it stays if the replica cannot decrypt", !conn.isClosed)
	r.DisconnectRevoked(listOf("none", "second"), false)
	expect(t, "a later revocation counts", conn.isClosed)
}

func TestAGroupThatIsNoNeighbourIsClosedAfterAGrace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRevocations()
		conn := r.admit("first", "link")
		after := func(pause time.Duration, list *slimcppb.NeighbourList) bool {
			<-time.After(pause)
			r.DisconnectRevoked(list, false)
			return conn.isClosed
		}
		expect(t, "a group that is linked again stays", !after(0, nil) && !after(unlinkedGrace-1, listOf("link", "first")))
		expect(t, "the grace begins anew", !after(time.Hour, nil) && !after(unlinkedGrace-1, nil))
		expect(t, "it ends", after(1, nil))
	})
}
