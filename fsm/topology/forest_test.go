package topology_test

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/slim-cp/slim-cp/fsm/topology"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/spt"
)

// drawGraph draws segments over a few groups, some of their pairs as blocked, and some groups as bypassed.
func drawGraph(t *rapid.T) ([]string, *topology.Graph) {
	var groups []string
	for i := range rapid.IntRange(2, 8).Draw(t, "groups") {
		groups = append(groups, fmt.Sprintf("g%d", i))
	}
	one := rapid.SampledFrom(groups)
	either := rapid.SampledFrom(append([]string{topology.Wildcard, topology.GroupPlaceholder}, groups...))
	var segments []*slimcppb.Segment
	for i := range rapid.IntRange(1, 3).Draw(t, "segments") {
		segment := &slimcppb.Segment{Name: fmt.Sprintf("segment-%d", i)}
		for range rapid.IntRange(1, 8).Draw(t, "pairs") {
			segment.Links = append(segment.Links, &slimcppb.Adjacency{Group: one.Draw(t, "from"), Neighbors: []string{either.Draw(t, "to")}})
		}
		segments = append(segments, segment)
	}
	blocked := topology.NewPairs()
	configured := topology.Build(segments, slices.Clone(groups), topology.NewPairs(), topology.Options{Templates: true})
	for range rapid.IntRange(0, 6).Draw(t, "blocked") {
		if a, b := one.Draw(t, "blocked from"), one.Draw(t, "blocked to"); configured.Allowed(a, b) { // The state blocks no other pair.
			blocked.Put(a, b, true)
		}
	}
	graph := topology.Build(segments, slices.Clone(groups), blocked, topology.Options{Templates: true, KeepsSegments: true})
	// The older way to make a graph gives the same one.
	older := topology.New(topology.FromFile(topology.Expand(&slimcppb.Topology{Segments: segments}, groups), groups), blocked)
	for _, group := range groups {
		if !slices.Equal(graph.Neighbors(group), older.Neighbors(group)) || graph.EdgesWithout(group) != older.EdgesWithout(group) {
			t.Fatalf("the graphs differ at group %s", group)
		}
	}
	bypassed := topology.Bypassed{}
	for since := range rapid.Uint64Range(0, 3).Draw(t, "bypassed") {
		bypassed[one.Draw(t, "bypassed group")] = topology.Bypass{Degree: rapid.IntRange(1, 2).Draw(t, "degree"), Since: since}
	}
	return groups, graph.Bypassing(bypassed)
}

func joined(graph *spt.Graph, a, b string) bool {
	tree, ok := graph.Tree(a)
	return ok && tree.Reached(b)
}

// A message goes over each hop of its name but back: it comes to every announcing
// group that a segment joins with its own, once, and over blocked pairs only where
// nothing else leads there.
func TestForestLeadsToEveryAnnouncerOnce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		groups, graph := drawGraph(t)
		announcing := rapid.SliceOfNDistinct(rapid.SampledFrom(groups), 1, -1, rapid.ID).Draw(t, "announcing")
		forest := graph.Forest(announcing)
		for _, from := range groups {
			times, overBlocked := map[string]int{}, map[string]bool{}
			var follow func(at, came string, blocked bool)
			follow = func(at, came string, blocked bool) {
				if times[at]++; times[at] > 1 {
					t.Fatalf("a message from %s comes to %s twice", from, at)
				}
				overBlocked[at] = blocked
				for _, hop := range forest.Hops(at) {
					if !graph.Allowed(at, hop.Peer) {
						t.Fatalf("%s~%s is not in the topology", at, hop.Peer)
					}
					if hop.Peer != came {
						follow(hop.Peer, at, blocked || graph.Blocked().Has(at, hop.Peer))
					}
				}
			}
			follow(from, "", false)
			for _, to := range announcing {
				for _, segment := range graph.Segments() {
					if joined(segment.Graph, from, to) && times[to] == 0 {
						t.Fatalf("%s is not reached from %s", to, from)
					}
					if from != to && joined(segment.Usable(), from, to) && overBlocked[to] {
						t.Fatalf("%s is reached from %s over a blocked pair, and another path exists", to, from)
					}
				}
			}
		}
	})
}

// What KeepsPaths says of a group that leaves holds for every path between others.
func TestKeepsPathsIsNeverWrong(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		groups, graph := drawGraph(t)
		gone := rapid.SampledFrom(groups).Draw(t, "gone")
		if !graph.KeepsPaths(gone) {
			return
		}
		var segments []*slimcppb.Segment
		for _, segment := range graph.Segments() {
			rest := &slimcppb.Segment{Name: segment.Name}
			for a, b := range segment.Graph.Edges() {
				if a != gone && b != gone {
					rest.Links = append(rest.Links, &slimcppb.Adjacency{Group: a, Neighbors: []string{b}})
				}
			}
			segments = append(segments, rest)
		}
		without := topology.Build(segments, slices.Clone(groups), graph.Blocked(), topology.Options{KeepsSegments: true}).Bypassing(graph.Bypassed())
		announcing := rapid.SliceOfNDistinct(rapid.SampledFrom(groups), 1, 3, rapid.ID).Filter(func(drawn []string) bool {
			return !slices.Contains(drawn, gone)
		}).Draw(t, "announcing")
		before, after := graph.Forest(announcing), without.Forest(announcing)
		for _, group := range groups {
			if group == gone {
				continue
			}
			hops := func(f *topology.Forest) []topology.Hop {
				return slices.DeleteFunc(slices.Clone(f.Hops(group)), func(hop topology.Hop) bool { return hop.Peer == gone })
			}
			if had, has := hops(before), hops(after); !reflect.DeepEqual(had, has) {
				t.Fatalf("%s leads the name to %v, without %s to %v", group, had, gone, has)
			}
		}
	})
}
