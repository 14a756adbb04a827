package topology_test

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/slim-cp/slim-cp/fsm/topology"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// joins is the definition: some segment has a path of working edges from one group to another, which
// passes no tenant.
func joins(g *topology.Graph, works func(a, b string) bool, from, to string) bool {
	return slices.ContainsFunc(g.Segments(), func(segment topology.Segment) bool {
		reached := []string{from}
		for i := 0; i < len(reached); i++ {
			for peer := range segment.Graph.Neighbors(reached[i]) {
				if (i == 0 || !g.IsTenant(reached[i])) && works(reached[i], peer) && !slices.Contains(reached, peer) {
					reached = append(reached, peer)
				}
			}
		}
		return slices.Contains(reached, to)
	})
}

func TestSeparatedByAgreesWithTheDefinition(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		groups, g := drawGraph(t)
		g = g.Trusting(rapid.SliceOfN(rapid.SampledFrom(groups), 0, 3).Draw(t, "trusted"))
		kept := rapid.SliceOfN(rapid.SampledFrom(groups), 0, 2).Draw(t, "kept")
		keeps := func(peer string) bool { return slices.Contains(kept, peer) }
		before := func(a, b string) bool { return !g.Blocked().Has(a, b) }
		ways := g.Ways(before)
		for _, lost := range groups {
			after := func(a, b string) bool { return before(a, b) && (a != lost || keeps(b)) && (b != lost || keeps(a)) }
			var want [][2]string
			for i, a := range groups {
				for _, b := range groups[i+1:] {
					if a != lost && b != lost && joins(g, before, a, b) && !joins(g, after, a, b) {
						want = append(want, [2]string{a, b})
					}
				}
			}
			if pair, found := ways.SeparatedBy(lost, keeps); found != (len(want) > 0) || found && !slices.Contains(want, pair) {
				t.Fatalf("without %s: %v, %v; want one of %v", lost, pair, found, want)
			}
		}
	})
}

func TestGapsNameOnlyWhatIsBetweenTwoGroups(t *testing.T) {
	groups := []string{"a", "b", "dead", "h1", "h2", "x", "y"}
	chain := topology.FromEdges("chain", [][2]string{{"x", "a"}, {"a", "h1"}, {"h1", "h2"}, {"h2", "b"}, {"b", "y"}, {"dead", "h1"}}, groups)
	short := topology.FromEdges("short", [][2]string{{"a", "b"}, {"b", "y"}}, groups)
	whole := topology.FromEdges("whole", [][2]string{{"x", "a"}, {"a", "b"}, {"b", "y"}}, groups)
	down := func(group string) bool { return len(group) > 1 }
	for want, segments := range map[string][]topology.Segment{
		"map[h1:[a b] h2:[a b]]": {chain}, "map[h1:[b x] h2:[b x]]": {chain, short}, "map[]": {chain, whole},
	} {
		ways := topology.New(segments, topology.NewPairs()).Ways(func(a, b string) bool { return !down(a) && !down(b) })
		if got := fmt.Sprint(ways.Gaps(down, func(group string) bool { return group != "dead" })); got != want {
			t.Errorf("the gaps are %s, want %s", got, want)
		}
	}
}

// BenchmarkPaths asks about each of 1,500 groups.
func BenchmarkPaths(b *testing.B) {
	groups, chain := make([]string, 1500), &slimcppb.Segment{Name: "chain"}
	for i := range groups {
		if groups[i] = fmt.Sprintf("g%04d", i); i > 0 {
			chain.Links = append(chain.Links, &slimcppb.Adjacency{Group: groups[i-1], Neighbors: groups[i : i+1]})
		}
	}
	hubs := func(name, spoke string, hubs ...string) *slimcppb.Segment {
		return &slimcppb.Segment{Name: name, Links: []*slimcppb.Adjacency{{Group: spoke, Neighbors: hubs}}}
	}
	for name, segments := range map[string][]*slimcppb.Segment{
		"chain":     {chain},
		"one hub":   {hubs("all", "*", groups[0])},
		"two hubs":  {hubs("all", "*", groups[:2]...)},
		"two stars": {hubs("one", "*", groups[0]), hubs("two", "*", groups[1])},
		"tenants":   {hubs("of-$group", "$group", groups[:2]...), hubs("hubs", groups[0], groups[1])},
	} {
		b.Run(name, func(b *testing.B) {
			g := topology.Build(segments, groups, topology.NewPairs(), topology.Options{Templates: true})
			for b.Loop() {
				ways := g.Ways(func(string, string) bool { return true })
				for _, group := range groups {
					ways.SeparatedBy(group, nil)
				}
			}
		})
	}
}
