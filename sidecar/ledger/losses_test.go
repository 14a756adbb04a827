package ledger_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
)

const spareLink = "spare"

// isNews gives the ledger a withdrawal, as the sidecar does.
func (r *rig) isNews(names ...string) bool {
	notice := &controllerpb.ConfigurationCommand{RoutesToDelete: routes(nil, names...)}
	repeats := r.IsRedundantWithdrawal(notice)
	r.RecordNotice(notice)
	return !repeats
}

// beginLoss has the node withdraw a hundred names of its link.
func (r *rig) beginLoss() {
	r.t.Helper()
	for i := range 100 {
		if !r.isNews(fmt.Sprint("first-", i)) {
			r.t.Fatalf("withdrawal %d is no news", i+1)
		}
	}
}

func (r *rig) sendOverSpare(name string) (id string) {
	return r.command(&controllerpb.ConfigurationCommand{RoutesToSet: routes(new(spareLink), name)})
}

func (r *rig) setOverSpare(name string) {
	status := &controllerpb.RouteAck{Route: routes(new(spareLink), name)[0], Success: true}
	ack := &controllerpb.ConfigurationCommandAck{OriginalMessageId: r.sendOverSpare(name), RoutesStatus: []*controllerpb.RouteAck{status}}
	r.ObserveAnswer(&message{Payload: &controllerpb.ControlMessage_ConfigCommandAck{ConfigCommandAck: ack}})
}

func (r *rig) listPeer() {
	list := &controllerpb.ConnectionListResponse{Entries: []*controllerpb.ConnectionEntry{{ConnectionType: controllerpb.ConnectionType_CONNECTION_TYPE_PEER}}}
	r.ObserveAnswer(&message{Payload: &controllerpb.ControlMessage_ConnectionListResponse{ConnectionListResponse: list}})
}

// endListsOfConnections sends that many last chunks without a peer. The first ends a list that listPeer has begun.
func (r *rig) endListsOfConnections(count int) {
	for range count {
		list := &controllerpb.ConnectionListResponse{Done: true}
		r.ObserveAnswer(&message{Payload: &controllerpb.ControlMessage_ConnectionListResponse{ConnectionListResponse: list}})
	}
}

func TestWhichWithdrawalsOfALostLinkAreNews(t *testing.T) {
	nothing := func(*rig) {}
	losePeer := func(r *rig) { r.listPeer(); r.endListsOfConnections(2) }
	listWithoutLink := func(r *rig) { r.answerList(r.askForList(), []string{"own"}, nil) }
	for what, test := range map[string]struct {
		// These happen before and after the first hundred withdrawals. Then the node withdraws x.
		before, meanwhile func(*rig)
		want              bool
	}{
		"a route over the lost link":       {nothing, nothing, false},
		"the same after a list":            {nothing, listWithoutLink, false},
		"another name is set meanwhile":    {nothing, func(r *rig) { r.setOverSpare("y") }, false},
		"a route that was answered before": {func(r *rig) { r.delete(true, "x"); r.set(true, "x") }, nothing, false},
		"a short pause":                    {nothing, func(*rig) { <-time.After(4900 * time.Millisecond) }, false},
		"a long pause":                     {nothing, func(*rig) { <-time.After(5 * time.Second) }, true},
		"an own name":                      {func(r *rig) { r.announce("x") }, nothing, true},
		"a name that becomes an own one":   {nothing, func(r *rig) { r.announce("x") }, true},
		"routes over two links":            {func(r *rig) { r.setOverSpare("x") }, nothing, true},
		"a route in flight at the loss":    {func(r *rig) { r.sendOverSpare("x") }, nothing, true},
		"a route in flight since":          {nothing, func(r *rig) { r.sendOverSpare("x") }, true},
		"a new route after a list":         {nothing, func(r *rig) { listWithoutLink(r); r.setOverSpare("x") }, true},
		"a node with a peer":               {(*rig).listPeer, nothing, true},
		"a peer in an earlier chunk":       {func(r *rig) { r.listPeer(); r.endListsOfConnections(1) }, nothing, true},
		"a peer that has gone":             {losePeer, nothing, false},
		"a peer that is back":              {losePeer, (*rig).listPeer, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := listed(t, []string{"own"}, []string{"x", "y"})
			test.before(r)
			r.beginLoss()
			test.meanwhile(r)
			if got := r.isNews("x"); got != test.want {
				t.Errorf("%s: the withdrawal is news: %t, want %t", what, got, test.want)
			}
		})
	}
}

func TestANoticeWithMoreThanLostRoutesIsNews(t *testing.T) {
	r := listed(t, []string{"own"}, []string{"x"})
	r.beginLoss()
	lost := routes(nil, "x")
	for what, notice := range map[string]*controllerpb.ConfigurationCommand{
		"an own name":      {RoutesToDelete: routes(nil, "own", "x")},
		"an announcement":  {RoutesToDelete: lost, RoutesToSet: routes(nil, "new")},
		"a claim":          {RoutesToDelete: lost, ConnectionsReceived: []*controllerpb.ConnectionEntry{{LinkId: new(link)}}},
		"a malformed name": {RoutesToDelete: []*controllerpb.Route{{}}},
		"nothing":          {},
	} {
		if r.IsRedundantWithdrawal(notice) {
			t.Errorf("a notice with %s is no news", what)
		}
	}
}

func TestEveryWithdrawalIsNewsUntilAListHasPassed(t *testing.T) {
	r := unlisted(t)
	r.beginLoss()
	if !r.isNews("x") {
		t.Error("a name that may be the node's own is no news")
	}
}

// The routes of the last failover are the lost ones of the next.
func TestTheNextLossBeginsAfresh(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := listed(t, nil, nil)
		r.beginLoss()
		r.setOverSpare("x")
		<-time.After(5 * time.Second)
		r.beginLoss()
		if r.isNews("x") {
			t.Error("the withdrawal is news")
		}
	})
}

// The spare's link is the lost one here. A list shows x over one link only, and that is the route which has survived.
func TestListHidesNoSecondRouteOfAWithdrawnName(t *testing.T) {
	list := func(r *rig) { r.answerList(r.askForList(), nil, []string{"x", "y"}) }
	pause := func(*rig) { <-time.After(5 * time.Second) }
	for what, test := range map[string]struct {
		steps []func(*rig)
		want  bool
	}{
		"a list during the loss": {[]func(*rig){(*rig).beginLoss, list}, true},
		"two lists":              {[]func(*rig){(*rig).beginLoss, list, list}, true},
		"a list just before":     {[]func(*rig){list, (*rig).beginLoss}, true},
		"a list long before":     {[]func(*rig){list, pause, (*rig).beginLoss}, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := listed(t, nil, []string{"x", "y"})
			r.setOverSpare("x")
			for _, step := range test.steps {
				step(r)
			}
			if x, y := r.isNews("x"), r.isNews("y"); x != test.want || y {
				t.Errorf("%s: x is news: %t, want %t; y is news: %t", what, x, test.want, y)
			}
		})
	}
}
