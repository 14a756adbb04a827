package pins_test

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/pins"
	"github.com/slim-cp/slim-cp/reconciler/internal/statetest"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/brief"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// rig is the node a/n1, which has a link to b/z. That node announces statetest.Name.
type rig struct {
	*pins.Node
	log   *statetest.Log
	link  *fsm.Link
	route mirror.Key
}

func newRig(t *testing.T) *rig {
	t.Helper()
	log, link := statetest.NewLinked(t, nil)
	r := &rig{log: log, link: link, route: mirror.Key{LinkID: link.ID, Name: statetest.Name.Key()}}
	r.Node = &pins.Node{View: log.View(), ID: "a/n1", Group: "a", Mirror: mirror.New(), Session: &pins.Session{}}
	return r
}

// join makes the name a channel's, with a member at a node.
func (r *rig) join(nodeID string) {
	change := []*slimcppb.NameChange{{Name: statetest.Name.Proto()}}
	r.log.MustApply(&slimcppb.Announce{Session: statetest.Session(nodeID), Sequence: 1, Changes: change})
	r.View = r.log.View()
}

func (r *rig) install()     { r.Mirror.RecordSet(r.route, false) }
func (r *rig) inherit()     { r.Mirror.AddGuessedRoute(r.route, mirror.SetInStream) }
func (r *rig) pinned()      { r.install(); r.Mirror.RecordPin(r.route, true) }
func (r *rig) refusesAPin() { r.Session.OnResult(pins.ResultOfSet(r.route, refusal)) }

func (r *rig) record() *fsm.NameRecord {
	record, _ := r.View.NameRecord(statetest.Name)
	return record
}

var (
	success      = &controllerpb.RouteAck{Success: true}
	refusal      = &controllerpb.RouteAck{ErrorMsg: "invalid name"}
	noConnection = &controllerpb.RouteAck{ErrorMsg: "connection not found"}
)

func TestPlanOfANodeWithPeers(t *testing.T) {
	for name, test := range map[string]struct {
		member string
		given  func(*rig)
		want   pins.Method
	}{
		"a name of one announcer":         {"", (*rig).install, pins.NoPin},
		"a sibling's member":              {"a/x", (*rig).install, pins.NoPin},
		"a new route":                     {"a/n1", func(*rig) {}, pins.SetPinned},
		"an installed route":              {"a/n1", (*rig).install, pins.Repin},
		"a pinned route":                  {"a/n1", (*rig).pinned, pins.SetPinned},
		"an inherited route":              {"a/n1", (*rig).inherit, pins.Repin},
		"an inherited, confirmed route":   {"a/n1", func(r *rig) { r.inherit(); r.AckedIndexAtStart = r.View.Index() }, pins.SetPinned},
		"a route that cannot be deleted":  {"a/n1", func(r *rig) { r.Mirror.RecordRefusedDeletion(r.route) }, pins.SetPinned},
		"a node that does not keep a pin": {"a/n1", func(r *rig) { r.install(); r.refusesAPin() }, pins.NoPin},
	} {
		r := newRig(t)
		if test.member != "" {
			r.join(test.member)
		}
		test.given(r)
		method, installed := r.Plan(r.record(), []*fsm.Link{r.link}, nil)
		if method != test.want || slices.Contains(installed, r.route) != (test.want == pins.Repin) {
			t.Errorf("%s: the method is %d for %v, want %d", name, method, installed, test.want)
		}
	}
}

// texts describes an encoded command as the node carries it out, by the number of suffixes of each route.
func texts(t *testing.T, encoded []byte) string {
	t.Helper()
	var command controllerpb.ConfigurationCommand
	if err := proto.Unmarshal(encoded, &command); err != nil {
		t.Fatal(err)
	}
	var steps []string
	describe := func(verb string, routes []*controllerpb.Route) {
		for _, route := range routes {
			suffixes := strings.Count(route.GetName().GetStrName().GetStrComponent_2(), fsm.PinSuffix)
			steps = append(steps, verb+[]string{" plain", " pinned", " interim"}[suffixes])
		}
	}
	describe("set", command.GetRoutesToSet())
	describe("delete", command.GetRoutesToDelete())
	return strings.Join(steps, ", ")
}

func TestCommandsNeverSetATextThatTheRouteMayHave(t *testing.T) {
	for name, test := range map[string]struct {
		given func(*rig)
		want  [4]string
	}{
		"its own route": {(*rig).install, [4]string{"", "set pinned, delete plain", "delete plain", "set pinned"}},
		"an inherited route": {(*rig).inherit, [4]string{
			"set interim, delete plain, delete pinned", "set pinned, delete interim", "delete pinned, delete plain", "set pinned",
		}},
	} {
		r := newRig(t)
		test.given(r)
		ahead, pin := pins.PinCommands(r.Mirror, []mirror.Key{r.route})
		deletes, sets := pins.RepinCommands(r.Mirror, []mirror.Key{r.route})
		if got := [4]string{texts(t, ahead), texts(t, pin), texts(t, deletes), texts(t, sets)}; got != test.want {
			t.Errorf("%s: the commands are %q, want %q", name, got, test.want)
		}
		if bound := pins.CommandBytes(r.route); max(len(ahead), len(pin)) > bound {
			t.Errorf("%s: commands of %d and %d bytes exceed their bound of %d", name, len(ahead), len(pin), bound)
		}
	}
}

func TestTheSidecarsLedgerOverrulesTheGuessOfAText(t *testing.T) {
	r := newRig(t)
	r.join("a/n1")
	r.inherit()
	want := func(isPinned bool, when string) {
		if got := r.LikelyPinned(nil); slices.Contains(got, r.route) != isPinned {
			t.Errorf("%s, the likely pins are %v", when, got)
		}
	}
	want(true, "without a ledger")
	r.Session.OnRecall(&slimcppb.Recall{})
	want(true, "if the sidecar says nothing of pins")
	r.Session.OnRecall(&slimcppb.Recall{Pins: &slimcppb.RecalledPins{}})
	want(false, "with a ledger without pins")
	hash := brief.Hash(5, r.route.Name.Encoded(), r.route.LinkID)
	r.Session.OnRecall(&slimcppb.Recall{Pins: &slimcppb.RecalledPins{Seed: 5, Routes: []uint64{hash, 2, 1}}})
	want(true, "with a ledger that has the pin")
}

// list shows the session a route list, which may have the pinned route.
func (r *rig) list(hasRoute bool) (hasGivenUp bool) {
	listed, answer := &mirror.Link{Routes: map[fsm.NameKey]mirror.Route{}}, &southbound.Answer{}
	if hasRoute {
		listed.Routes[r.route.Name] = r.Mirror.Route(r.route)
		answer.Routes = []*controllerpb.RouteEntry{{Name: push.Route(statetest.Name, r.link.ID).GetName()}}
	}
	_, hasGivenUp = r.Session.OnRouteList(r.Mirror, map[string]*mirror.Link{r.link.ID: listed}, answer)
	return hasGivenUp
}

func TestWhatFollowsAPin(t *testing.T) {
	for name, test := range map[string]struct {
		deletion, set     *controllerpb.RouteAck
		first, afterProof pins.FollowUp
	}{
		"it is done":             {success, success, pins.ReadListsSoon, pins.Nothing},
		"the deletion fails":     {refusal, success, pins.ReadListsSoon, pins.ReadListsSoon},
		"the link has ended":     {noConnection, noConnection, pins.ReadListsSoon, pins.ReadListsSoon},
		"the node refuses it":    {success, refusal, pins.GiveUp, pins.ReadListsNow},
		"the node leaves it out": {success, nil, pins.GiveUp, pins.ReadListsNow},
	} {
		r := newRig(t)
		result := pins.ResultOfRepin(r.route, test.deletion, test.set)
		first := new(pins.Session).OnResult(result)

		r.pinned()
		r.Session.OnResult(pins.ResultOfSet(r.route, success))
		r.list(true)
		if afterProof := r.Session.OnResult(result); first != test.first || afterProof != test.afterProof {
			t.Errorf("%s: %d follows at first and %d after a kept pin, want %d and %d", name, first, afterProof, test.first, test.afterProof)
		}
	}
}

func TestANodeThatLosesItsFirstPinIsGivenUpOnce(t *testing.T) {
	r := newRig(t)
	r.join("a/n1")
	r.pinned()
	r.Session.OnResult(pins.ResultOfSet(r.route, success))
	if first, second := r.list(false), r.list(false); !first || second {
		t.Errorf("given up at the first list: %t, at the second: %t", first, second)
	}
	if method, _ := r.Plan(r.record(), []*fsm.Link{r.link}, nil); method != pins.NoPin {
		t.Errorf("it still gets pins, by method %d", method)
	}
}

func TestAPinThatEndsWithItsConnectionIsNotHeldAgainstTheNode(t *testing.T) {
	r := newRig(t)
	r.pinned()
	r.Session.OnResult(pins.ResultOfSet(r.route, success))
	redialled := &mirror.Link{Revision: r.Mirror.GetOrAddLink(r.link.ID).Revision + 1}
	if _, hasGivenUp := r.Session.OnRouteList(r.Mirror, map[string]*mirror.Link{r.link.ID: redialled}, &southbound.Answer{}); hasGivenUp {
		t.Error("the node gets no further pins")
	}
}

func TestAPinIsDoneOnlyIfThePlainRouteIsDeleted(t *testing.T) {
	routes := []mirror.Key{newRig(t).route}
	for deletion, want := range map[*controllerpb.RouteAck]bool{success: true, refusal: false} {
		ack := &controllerpb.ConfigurationCommandAck{RoutesStatus: []*controllerpb.RouteAck{success, deletion}}
		if got := pins.ResultOfPin(routes, southbound.Answer{Ack: ack}).IsDone; got != want {
			t.Errorf("with the deletion answered by %v the pin is done: %t", deletion, got)
		}
	}
}

func TestARouteThatAStepDeletesIsNoLikelyPin(t *testing.T) {
	r := newRig(t)
	r.join("a/n1")
	r.inherit()
	if kept, deleted := r.LikelyPinned(nil), r.LikelyPinned([]mirror.Key{r.route}); len(kept) != 1 || len(deleted) != 0 {
		t.Errorf("the likely pins are %v, and %v if the route is deleted", kept, deleted)
	}
}
