package routewait_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/sidecar/links/routewait"
	"github.com/slim-cp/slim-cp/southbound/note"
	"github.com/slim-cp/slim-cp/test/rig/linkwire"
)

func name(text string) *dataplanepb.Name { return fsm.Name{C0: "org", C1: "ns", C2: text}.Wire() }

func request(client string, id uint64) linkwire.Message {
	return linkwire.Message{Kind: linkwire.DiscoveryRequest, From: name(client), To: name("server"), Session: 1, ID: id}
}

func invitation(interval time.Duration) linkwire.Message {
	return linkwire.Message{Kind: linkwire.JoinRequest, From: name("host"), To: name("guest"), Session: 1, ID: 1, Channel: name("room"), Interval: interval}
}

func ack(member string, id uint64) linkwire.Message {
	return linkwire.Message{Kind: linkwire.GroupAck, From: name(member), To: name("host"), Session: 1, ID: id}
}

func routes(names ...string) *controllerpb.ConfigurationCommand {
	command := &controllerpb.ConfigurationCommand{}
	for _, text := range names {
		command.RoutesToSet = append(command.RoutesToSet, &controllerpb.Route{Name: name(text)})
	}
	return command
}

// node lacks the names that begin with "new".
type node struct{ peers bool }

func (node) LacksName(name fsm.Name) bool { return strings.HasPrefix(name.C2, "new") }
func (n node) HasPeers() bool             { return n.peers }

// rig is a stage with one link, and plays its leader.
type rig struct {
	*routewait.Delayer
	t       *testing.T
	in, out *linkwire.Way
	detach  context.CancelFunc

	mu    sync.Mutex
	asked []*slimcppb.RouteQuery
}

func withStage(t *testing.T, play func(r *rig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		r := &rig{Delayer: routewait.New(), t: t}
		r.Reset(node{})
		r.in, r.out = linkwire.Open(t, r.Wrap)
		r.attach()
		play(r)
	})
}

func (r *rig) attach() {
	ctx, cancel := context.WithCancel(r.t.Context())
	r.detach = func() { cancel(); synctest.Wait() }
	go r.SendQueries(ctx, func(sent *slimcppb.RouteQueries) {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.asked = append(r.asked, sent.GetQueries()...); proto.Size(sent) > note.MaxQueryBytes {
			r.t.Error("a replica would drop these queries")
		}
	})
	synctest.Wait()
}

// queries returns those that were sent since the last call.
func (r *rig) queries() (asked []*slimcppb.RouteQuery) {
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	asked, r.asked = r.asked, nil
	return asked
}

// confirm answers those queries, and returns what they were about.
func (r *rig) confirm() string {
	answers := &slimcppb.RouteAnswers{}
	var about []string
	for _, query := range r.queries() {
		answers.Confirmed = append(answers.Confirmed, query.GetId())
		for _, encoded := range [][]byte{query.GetName(), query.GetChannel()} {
			if wire := (&dataplanepb.Name{}); len(encoded) > 0 && proto.Unmarshal(encoded, wire) == nil {
				about = append(about, wire.GetStrName().GetStrComponent_2())
			}
		}
	}
	r.HandleAnswers(answers)
	return strings.Join(about, " ")
}

// waits sends a message, which must arrive only after one query about some names is confirmed.
func (r *rig) waits(way *linkwire.Way, m linkwire.Message, about string) {
	r.t.Helper()
	way.Send(m)
	way.Expect()
	if got := r.confirm(); got != about {
		r.t.Errorf("the queries are about %q, want %q", got, about)
	}
	way.Expect(m)
}

// waitsFor sends a message, which must arrive after just that time.
func (r *rig) waitsFor(way *linkwire.Way, m linkwire.Message, limit time.Duration) {
	r.t.Helper()
	way.Send(m)
	<-time.After(limit - time.Millisecond)
	way.Expect()
	<-time.After(time.Millisecond)
	way.Expect(m)
}

func (r *rig) passes(way *linkwire.Way, messages ...linkwire.Message) {
	r.t.Helper()
	way.Send(messages...)
	way.Expect(messages...)
}

func (r *rig) wantCounts(want routewait.Counts) {
	r.t.Helper()
	if got := r.Counts(); got != want {
		r.t.Errorf("the counts are %+v, want %+v", got, want)
	}
}
