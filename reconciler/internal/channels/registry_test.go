package channels

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/fsm/channelids"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
)

// triangle has the linked groups a, b and c with one node each. b is the root of a channel, and c a member.
type triangle struct {
	*Registry
	t         *testing.T
	store     *fsm.Store
	name      fsm.Name
	sequences map[string]uint64
	reviewed  []string
}

func withTriangle(t *testing.T, play func(*testing.T, *triangle)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f := &triangle{t: t, store: fsm.New(), sequences: map[string]uint64{}}
		f.Registry = New()
		f.apply(&slimcppb.Command{Payload: &slimcppb.Command_InitCluster{InitCluster: &slimcppb.InitCluster{ClusterId: "test", ActiveSchema: fsm.SchemaVersion}}})
		f.apply(&slimcppb.Command{Payload: &slimcppb.Command_LeaderStarted{LeaderStarted: &slimcppb.LeaderStarted{Term: 1, ReplicaId: "r1", BootId: "b1"}}})
		f.configure(nil, mesh())
		for _, group := range []string{"a", "b", "c"} {
			f.apply(&slimcppb.Command{Payload: &slimcppb.Command_RegisterNode{RegisterNode: &slimcppb.RegisterNode{
				Session: sessionOf(group), Group: group, Node: "n",
				Details: []*slimcppb.ConnectionDetail{{Endpoint: "0.0.0.0:1", ExternalEndpoint: new(group + ".example:1")}},
			}}})
		}
		for link := range f.store.View().Links() {
			f.claim(link)
		}
		f.join("b")
		f.join("c")
		f.name = slices.Collect(f.store.View().Names())[0].Name
		play(t, f)
	})
}

func sessionOf(group string) *slimcppb.SessionName {
	return &slimcppb.SessionName{ReplicaId: "r1", BootId: "b1", Counter: uint64(group[0])}
}

func (f *triangle) apply(command *slimcppb.Command) {
	f.t.Helper()
	index := f.store.View().Index() + 1
	command.Schema, command.Generation, command.Term, command.Seed = f.store.View().ActiveSchema(), 1, 1, index
	command.TimeUnixNanos = time.Now().UnixNano()
	if err := f.store.Apply(index, 1, &slimcppb.Entry{Commands: []*slimcppb.Command{command}})[0].Err; err != nil {
		f.t.Fatalf("%v: %v", command, err)
	}
}

func segment(name, group, neighbor string) *slimcppb.Segment {
	return &slimcppb.Segment{Name: name, Links: []*slimcppb.Adjacency{{Group: group, Neighbors: []string{neighbor}}}}
}

func mesh() *slimcppb.Segment { return segment("all", "*", "*") }

func (f *triangle) configure(rules *slimcppb.NameRules, segments ...*slimcppb.Segment) {
	config := &slimcppb.FleetConfig{Topology: &slimcppb.Topology{Segments: segments}, Names: rules}
	f.apply(&slimcppb.Command{Payload: &slimcppb.Command_SetFleetConfig{SetFleetConfig: &slimcppb.SetFleetConfig{Config: config}}})
}

func (f *triangle) claim(link *fsm.Link) {
	f.sequences[link.DestGroup]++
	f.apply(&slimcppb.Command{Payload: &slimcppb.Command_ClaimLink{ClaimLink: &slimcppb.ClaimLink{
		Session: sessionOf(link.DestGroup), Sequence: f.sequences[link.DestGroup], LinkId: link.ID, MessageId: link.ID,
	}}})
}

func (f *triangle) join(group string)  { f.change(group, false, 1, 2) }
func (f *triangle) leave(group string) { f.change(group, true, 1, 2) }

func (f *triangle) announce(group string, withdraw bool, ids ...int) *slimcppb.Announce {
	f.sequences[group]++
	announce := &slimcppb.Announce{Session: sessionOf(group), Sequence: f.sequences[group]}
	for _, id := range ids {
		name := &slimcppb.Name{Component0: "org", Component1: "ns", Component2: "room", InstanceId: fmt.Appendf(nil, "%16d", id)}
		announce.Changes = append(announce.Changes, &slimcppb.NameChange{Name: name, Withdraw: withdraw})
	}
	f.apply(&slimcppb.Command{Payload: &slimcppb.Command_Announce{Announce: announce}})
	return announce
}

func (f *triangle) change(group string, withdraw bool, ids ...int) {
	announce := f.announce(group, withdraw, ids...)
	if withdraw { // The withdrawal of a shared id counts only after an audit (protocol N8).
		audit := &slimcppb.Audit{Asked: f.store.View().Index()}
		for _, change := range announce.GetChanges() {
			audit.Absent = append(audit.Absent, change.GetName())
		}
		f.apply(&slimcppb.Command{Payload: &slimcppb.Command_Observed{Observed: &slimcppb.Observed{NodeId: group + "/n", Session: sessionOf(group), Audit: audit}}})
	}
	f.Follow(fsm.Changes{All: true}, f.store.View())
}

func (f *triangle) link(a, b string) *fsm.Link {
	link, _ := f.store.View().LinkBetween(a, b)
	return link
}

// judge tells of a surplus route from one group to another.
func (f *triangle) judge(from, to string) Verdict {
	f.t.Helper()
	node, _ := f.store.View().Node(from + "/n")
	verdict, others, known := f.EvaluateUndeletableRoute(f.store.View(), f.name, node, f.link(from, to))
	f.reviewed = append(f.reviewed, others...)
	if !known {
		f.t.Fatal("the channel is not known")
	}
	return verdict
}

// closeCircle lets c hear b a second time, by way of a.
func (f *triangle) closeCircle() {
	f.t.Helper()
	f.judge("b", "a")
	if got := f.judge("a", "c"); got.Harm != "" || time.Until(got.RecheckAt) != harmGrace {
		f.t.Fatalf("a new circle does not get the whole grace: %+v", got)
	}
}

func TestRouteIsReviewedWhenAnotherClosesItsCircle(t *testing.T) {
	withTriangle(t, func(t *testing.T, f *triangle) {
		f.judge("a", "c")
		if f.closeCircle(); !slices.Equal(f.reviewed, []string{"a/n"}) {
			t.Errorf("%q are to ask again", f.reviewed)
		}
	})
}

func TestCircleEndsWithAnyOfItsLinks(t *testing.T) {
	withTriangle(t, func(t *testing.T, f *triangle) {
		f.closeCircle()
		link := f.link("a", "b")
		f.apply(&slimcppb.Command{Payload: &slimcppb.Command_ReplaceLink{ReplaceLink: &slimcppb.ReplaceLink{LinkId: link.ID, Revision: link.SourceRevision}}})
		f.claim(f.link("a", "b"))
		bubble.Pass(harmGrace)
		if got := f.judge("a", "c"); got.Harm != "" {
			t.Errorf("a second link has to go: %+v", got)
		}
	})
}

func TestCircleThatReturnsGetsTheWholeGrace(t *testing.T) {
	withTriangle(t, func(_ *testing.T, f *triangle) {
		f.closeCircle()
		f.leave("b") // The route from a to c is wanted now.
		bubble.Pass(time.Minute)
		f.join("b")
		f.leave("c")
		f.join("c")
		f.closeCircle()
	})
}

func TestRuleThatIsOnlyReportedCostsNoLink(t *testing.T) {
	withTriangle(t, func(t *testing.T, f *triangle) {
		rules := []*slimcppb.NameRule{{Match: "org/ns/room", Announce: &slimcppb.GroupList{Groups: []string{"b", "c"}}}}
		for reported, want := range map[bool]harmKind{true: harmless, false: harmBreaksRule} {
			f.configure(&slimcppb.NameRules{Rules: rules, Report: reported}, mesh())
			if got := f.judge("b", "a"); got.Harm != string(want) {
				t.Errorf("only reported: %t; the verdict is %+v", reported, got)
			}
		}
	})
}

func TestServiceWithTheNameOfAnEndedChannelIsNoChannel(t *testing.T) {
	withTriangle(t, func(t *testing.T, f *triangle) {
		f.leave("b")
		if f.leave("c"); !f.IsChannel(f.name) {
			t.Fatal("the ended channel is forgotten")
		}
		f.change("a", false, 3)
		bubble.Pass(channelids.UnpairedTimeout / 2)
		f.change("b", false, 4) // Another instance must not put the verdict off.
		bubble.Pass(channelids.UnpairedTimeout / 2)
		for i := range 2 {
			if f.IsChannel(f.name) {
				t.Errorf("answer %d calls it a channel", i+1)
			}
		}
	})
}

func TestMemberMayAnnounceItsIDsOneByOne(t *testing.T) {
	withTriangle(t, func(t *testing.T, f *triangle) {
		f.change("a", false, 1)
		f.change("a", false, 2)
		if bubble.Pass(channelids.UnpairedTimeout); !f.IsChannel(f.name) {
			t.Error("the channel is forgotten")
		}
	})
}

// The rule leaves a without a route, so it drops its copy.
func TestRouteOffTheTreeStaysIfItsMessagesGoNoFurther(t *testing.T) {
	withTriangle(t, func(t *testing.T, f *triangle) {
		rule := &slimcppb.NameRule{Match: "org/ns/room", Export: &slimcppb.GroupList{Groups: []string{"b", "c"}}}
		f.configure(&slimcppb.NameRules{Rules: []*slimcppb.NameRule{rule}}, mesh())
		if got := f.judge("c", "a"); got != (Verdict{}) {
			t.Errorf("the verdict is %+v", got)
		}
	})
}

func TestRouteOutOfASegmentGoesThoughNoneLeadsBack(t *testing.T) {
	withTriangle(t, func(t *testing.T, f *triangle) {
		f.leave("b")
		bubble.Pass(harmGrace)
		f.configure(nil, segment("left", "a", "b"), segment("right", "b", "c"))
		if within, out := f.judge("c", "b"), f.judge("b", "a"); within.Harm != "" || out.Harm != string(harmLeak) {
			t.Errorf("within the segment: %+v; out of it: %+v", within, out)
		}
	})
}

func TestChannelOnOneNodeShowsByTwoRepeatedIDsThatAreWithdrawnTogether(t *testing.T) {
	for name, test := range map[string]struct {
		isRepeated bool
		withdrawn  []int
		isChannel  bool
	}{
		"one of two members leaves":   {true, []int{1, 2}, true},
		"the ids were announced once": {false, []int{1, 2}, false},
		"only one id is withdrawn":    {true, []int{1}, false},
	} {
		withTriangle(t, func(t *testing.T, f *triangle) {
			if test.isRepeated {
				f.join("b")
			}
			f.announce("b", true, test.withdrawn...)
			f.Follow(fsm.Changes{Forgotten: []fsm.NodeName{{NodeID: "b/n", Name: f.name}}}, f.store.View())
			if got := f.IsOneNodeChannel(f.store.View(), f.name); got != test.isChannel {
				t.Errorf("%s: it is taken for a channel on one node: %t", name, got)
			}
		})
	}
}

// A replica merges two announcements that wait for the same entry of the log into one, which counts as a replay.
// Real members join within milliseconds, so that often happens to the second id.
func TestChannelOnOneNodeShowsIfTwoAnnouncementsWereMerged(t *testing.T) {
	withTriangle(t, func(t *testing.T, f *triangle) {
		f.announce("b", false, 1)
		merged := &slimcppb.Name{Component0: "org", Component1: "ns", Component2: "room", InstanceId: fmt.Appendf(nil, "%16d", 3)}
		f.sequences["b"]++
		f.apply(&slimcppb.Command{Payload: &slimcppb.Command_Announce{Announce: &slimcppb.Announce{
			Session: sessionOf("b"), Sequence: f.sequences["b"], Changes: []*slimcppb.NameChange{{Name: merged, Replay: true}},
		}}})
		f.announce("b", true, 1, 3)
		f.Follow(fsm.Changes{Forgotten: []fsm.NodeName{{NodeID: "b/n", Name: f.name}}}, f.store.View())
		f.change("b", true, 3) // The other ids are in pairs again.
		if !f.IsOneNodeChannel(f.store.View(), f.name) {
			t.Error("it is not taken for a channel on one node")
		}
	})
}
