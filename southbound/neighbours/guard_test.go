package neighbours

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/slim-cp/slim-cp/cluster/keyring"
	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/sidecar/links/guard"
)

var hubs, everybody = []string{"h", "i"}, []string{"a", "b", "c", "d", "h", "i"}

// platform is a state with one node in each group.
type platform struct{ *fsm.Store }

func (p platform) do(command *slimcppb.Command) {
	view := p.View()
	command.Term, command.Schema, command.Generation, command.Seed = 1, view.ActiveSchema(), view.Generation(), view.Index()
	if err := p.Apply(view.Index()+1, 1, &slimcppb.Entry{Commands: []*slimcppb.Command{command}})[0].Err; err != nil {
		panic(err)
	}
}

func sessionOf(group string) *slimcppb.SessionName {
	return &slimcppb.SessionName{ReplicaId: "cp", BootId: group, Counter: 1}
}

func newPlatform(segments []*slimcppb.Segment, rules ...*slimcppb.NameRule) platform {
	p := platform{fsm.New()}
	p.do(&slimcppb.Command{Payload: &slimcppb.Command_InitCluster{InitCluster: &slimcppb.InitCluster{ClusterId: "c", ActiveSchema: fsm.SchemaVersion}}})
	p.configure(segments, rules...)
	for _, group := range everybody {
		p.do(&slimcppb.Command{Payload: &slimcppb.Command_RegisterNode{RegisterNode: &slimcppb.RegisterNode{
			Session: sessionOf(group), Group: group, Node: "1", Details: []*slimcppb.ConnectionDetail{{ExternalEndpoint: new(group + ":1")}},
		}}})
	}
	return p
}

func (p platform) configure(segments []*slimcppb.Segment, rules ...*slimcppb.NameRule) {
	p.do(&slimcppb.Command{Payload: &slimcppb.Command_SetFleetConfig{SetFleetConfig: &slimcppb.SetFleetConfig{Config: &slimcppb.FleetConfig{
		Topology: &slimcppb.Topology{Segments: segments}, Names: &slimcppb.NameRules{Rules: rules}, Guard: &slimcppb.Guard{Trusted: hubs},
	}}}})
}

func (p platform) announce(group string, name fsm.Name) {
	p.do(&slimcppb.Command{Payload: &slimcppb.Command_Announce{Announce: &slimcppb.Announce{
		Session: sessionOf(group), Sequence: p.View().Index(), Changes: []*slimcppb.NameChange{{Name: name.Proto()}},
	}}})
}

func (p platform) after(e *listSnapshot) *listSnapshot {
	return e.next(p.View(), keyring.Keyring{}, time.Now())
}

func drawPlatform(t *rapid.T) platform {
	group := rapid.SampledFrom(everybody)
	var segments []*slimcppb.Segment
	for i := range rapid.IntRange(1, 3).Draw(t, "segments") {
		segment := &slimcppb.Segment{Name: fmt.Sprint(i)}
		for _, from := range rapid.SliceOfN(group, 2, 7).Draw(t, "ends") {
			to := rapid.SampledFrom(slices.Concat(hubs, hubs, everybody, []string{"*", "$group"})).Draw(t, "peer")
			segment.Links = append(segment.Links, &slimcppb.Adjacency{Group: from, Neighbors: []string{to}})
		}
		segments = append(segments, segment)
	}
	list := func() *slimcppb.GroupList {
		return rapid.SampledFrom([]*slimcppb.GroupList{nil, {Groups: rapid.SliceOfN(group, 0, 5).Draw(t, "groups")}}).Draw(t, "list")
	}
	rules := []*slimcppb.NameRule{{Match: "$group/*/*", Announce: &slimcppb.GroupList{Groups: []string{"$group"}}}}
	for _, match := range []string{"org/*/*", "org/x/*", "$group/x/y"} {
		rules = append(rules, &slimcppb.NameRule{Match: match, Announce: list(), Export: list(), Nearest: rapid.Bool().Draw(t, "nearest")})
	}
	p := newPlatform(segments, rules...)
	for link := range p.View().Links() { // The others stay blocked, if a path can lead around them.
		if rapid.IntRange(0, 3).Draw(t, "link") < 3 {
			p.do(&slimcppb.Command{Payload: &slimcppb.Command_ClaimLink{ClaimLink: &slimcppb.ClaimLink{
				Session: sessionOf(link.DestGroup), Sequence: p.View().Index(), LinkId: link.ID, MessageId: link.ID,
			}}})
		}
	}
	part := rapid.SampledFrom([]string{"x", "y"})
	for _, owner := range slices.Repeat(everybody, 3) {
		name := fsm.Name{C0: rapid.SampledFrom([]string{owner, "org", "a"}).Draw(t, "first"), C1: part.Draw(t, "second"), C2: part.Draw(t, "third")}
		name.ID[0] = rapid.ByteRange(1, 3).Draw(t, "instance")
		p.announce(owner, name)
	}
	return p
}

func hashesOf(name fsm.Name) guard.NameHashes {
	return guard.NameHashes{fsm.HashComponent(name.C0), fsm.HashComponent(name.C1), fsm.HashComponent(name.C2)}
}

// A source with a route back is one that its group may announce. This asks for less: any such source.
func TestGuardPassesEveryMessageThatHasRoutes(t *testing.T) {
	platforms, judged := 0, 0
	rapid.Check(t, func(t *rapid.T) {
		platforms++
		p := drawPlatform(t)
		view := p.View()
		policy, err := guard.NewPolicy(p.after(&listSnapshot{}).list(Audience{Group: "h", AcceptsLinks: true}).GetGuard())
		if err != nil {
			t.Fatal(err)
		}
		follow := func(from, to fsm.Name, path []string) {
			for i := 1; i < len(path); i++ {
				if !slices.Contains(hubs, path[i-1]) && slices.Contains(hubs, path[i]) {
					judged++
					if why := policy.PublishVerdict(path[i-1], hashesOf(from), hashesOf(to)); why != 0 {
						t.Fatalf("from %v to %v over %v: %v at %s", from, to, path, why, path[i])
					}
				}
			}
		}
		for from := range view.Names() {
			for to := range view.Names() {
				for _, start := range view.ClassOf(from).Groups() {
					for _, goal := range view.ClassOf(to).Groups() {
						follow(from.Name, to.Name, view.Paths(view.ClassOf(to)).Path(start, goal))
					}
				}
			}
		}
	})
	// The bound is per platform, since -short and -rapid.checks change how many are drawn.
	if judged < 10*platforms {
		t.Errorf("only %d messages of %d platforms have come to a guard", judged, platforms)
	}
}

func TestTermsGoToHubsAloneAndFollowNoName(t *testing.T) {
	segments := []*slimcppb.Segment{{Name: "$group", Links: []*slimcppb.Adjacency{{Group: "$group", Neighbors: hubs}}}}
	p, hub := newPlatform(segments), Audience{Group: "h", AcceptsLinks: true}
	first := p.after(&listSnapshot{})
	link, _ := p.View().LinkBetween("a", "h")
	if terms := first.list(hub).GetGuard(); len(terms.GetSegments()) != 4 || terms.GetLinks()[link.ID] != "a" {
		t.Errorf("the hub gets %v", terms)
	}
	if terms := first.list(Audience{Group: "a", AcceptsLinks: true}).GetGuard(); terms != nil {
		t.Errorf("a tenant gets %v", terms)
	}
	p.announce("a", fsm.Name{C0: "a", C1: "b", C2: "c"})
	if !sameList(p.after(first).list(hub), first.list(hub)) {
		t.Error("a new client has changed the list")
	}
	p.configure([]*slimcppb.Segment{{Name: "one", Links: []*slimcppb.Adjacency{{Group: "*", Neighbors: hubs}}}})
	if list := p.after(first).list(hub); sameList(list, first.list(hub)) || len(list.GetGuard().GetSegments()) != 1 {
		t.Errorf("after a change of the segments the hub gets %v", list)
	}
}
