package topology_test

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/slim-cp/slim-cp/fsm/topology"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// platform gives the tenants a, b and c a segment each with the hubs h and i. Some pairs are blocked.
func platform(pairs ...string) *topology.Graph {
	blocked := topology.NewPairs()
	for _, pair := range pairs {
		blocked.Put(pair[:1], pair[1:], true)
	}
	links := []*slimcppb.Adjacency{{Group: "h", Neighbors: []string{"i"}}, {Group: "$group", Neighbors: []string{"h", "i"}}}
	return topology.Build([]*slimcppb.Segment{{Name: "$group", Links: links}}, strings.Split("abchi", ""), blocked,
		topology.Options{Templates: true, KeepsRoots: true, KeepsSegments: true})
}

func isClear(g *topology.Graph, path []string) bool {
	for i := 1; i < len(path); i++ {
		if g.Blocked().Has(path[i-1], path[i]) {
			return false
		}
	}
	return path != nil
}

func TestDetourStaysInItsOwnSegmentWhicheverLinksFail(t *testing.T) {
	all := strings.Fields("hi ah ai bh bi ch ci")
	for failed := range 1 << len(all) {
		pairs := slices.DeleteFunc(slices.Clone(all), func(pair string) bool { return failed>>slices.Index(all, pair)&1 == 0 })
		for _, drained := range []string{"nobody", "h", "i"} {
			g := platform(pairs...).Bypassing(topology.Bypassed{drained: {Degree: 1}})
			for members := range strings.FieldsSeq("bi ib bh hb hib ihb bhi hbi") {
				forest := g.Forest(strings.Split(members, ""))
				for hub := range strings.SplitSeq(strings.ReplaceAll(members, "b", ""), "") {
					path := forest.Path("b", hub)
					if joined(g.Segments()[1].Usable(), "b", hub) && (!isClear(g, path) || strings.ContainsAny(strings.Join(path, ""), "ac")) {
						t.Fatalf("without %v and with %s drained, the channel of %s goes %v", pairs, drained, members, path)
					}
				}
			}
		}
	}
}

func TestTenantIsALeafOnTheBestHub(t *testing.T) {
	hubs := []string{"i", "h"}
	star := topology.Build([]*slimcppb.Segment{{Links: []*slimcppb.Adjacency{{Group: "*", Neighbors: hubs}}}},
		strings.Split("abhi", ""), topology.NewPairs(), topology.Options{})
	for _, c := range []struct {
		graph         *topology.Graph
		members, path string
	}{
		{platform("hi"), "h", "ih"},
		{platform("ah"), "h", "aih"},
		{platform("hi", "ah", "bh", "ch"), "h", "ah"},
		{platform("hi", "ah"), "hi", "ai"},
		{platform("hi"), "hib", "hbi"},
		{star, "b", "ahb"},
		{star.Bypassing(topology.Bypassed{"h": {Degree: 1}}), "b", "aib"},
	} {
		path := c.graph.Trusting(hubs).Forest(strings.Split(c.members, "")).Path(c.path[:1], c.path[len(c.path)-1:])
		if got := strings.Join(path, ""); got != c.path {
			t.Errorf("a name of %s goes %s, want %s", c.members, got, c.path)
		}
	}
	if g := platform("hi").Trusting(hubs); g.Detour("h", "i") || g.Relays("a") || !platform("hi").Detour("h", "i") {
		t.Error("a tenant counts as a way between the hubs")
	}
}

func TestPathsAndDetoursPassNoTenant(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		groups, open := drawGraph(t)
		g := open.Trusting(rapid.SliceOfN(rapid.SampledFrom(groups), 1, 4).Draw(t, "trusted"))
		works := func(a, b string) bool { return !g.Blocked().Has(a, b) }
		lost := open.Ways(works).LostIn(g.Ways(works))
		members := rapid.SliceOfNDistinct(rapid.SampledFrom(groups), 1, 3, rapid.ID).Draw(t, "members")
		for _, from := range groups {
			for _, hop := range g.Forest(members).Hops(from) {
				if g.IsTenant(hop.Peer) && !slices.Contains(members, hop.Peer) {
					t.Fatalf("%s sends a name of %v to %s", from, members, hop.Peer)
				}
			}
			for _, to := range groups {
				reaches := joins(g, works, from, to)
				if path := g.Forest([]string{to}).Path(from, to); reaches && !isClear(g, path) {
					t.Fatalf("from %s to %s: %v", from, to, path)
				}
				if from < to && slices.Contains(lost, [2]string{from, to}) != (joins(open, works, from, to) && !reaches) {
					t.Fatalf("%s and %s: lost are %v", from, to, lost)
				}
			}
		}
	})
}
