package topology_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/slim-cp/slim-cp/fsm/topology"
	"github.com/slim-cp/slim-cp/spt"
)

// graphOfText reads segments such as "a~b b~c | a~c", in which each group is one letter.
func graphOfText(text, blockedPairs string) *topology.Graph {
	var segments []topology.Segment
	for i, links := range strings.Split(text, "|") {
		var edges [][2]string
		for link := range strings.FieldsSeq(links) {
			edges = append(edges, [2]string{link[:1], link[2:]})
		}
		segments = append(segments, topology.FromEdges(string(rune('0'+i)), edges, strings.Split("abcdefghxyz", "")))
	}
	blocked := topology.NewPairs()
	for link := range strings.FieldsSeq(blockedPairs) {
		blocked.Put(link[:1], link[2:], true)
	}
	return topology.New(segments, blocked)
}

func TestPathsLeadAroundBypassedGroups(t *testing.T) {
	const twoHubs = "a~b a~x a~y a~z b~x b~y b~z"
	first, second, stopping := topology.Bypass{Degree: 1, Since: 5}, topology.Bypass{Degree: 1, Since: 6}, topology.Bypass{Degree: 3, Since: 7}
	for name, c := range map[string]struct {
		links, blocked string
		bypassed       topology.Bypassed
		announcing     string
		paths          []string
	}{
		"the other hub":               {twoHubs, "", topology.Bypassed{"a": first}, "x", []string{"ybx", "ax", "bx"}},
		"its own names stay":          {twoHubs, "", topology.Bypassed{"a": first}, "a", []string{"xa", "ya", "ba"}},
		"only where a way works":      {twoHubs, "b~y", topology.Bypassed{"a": first}, "x", []string{"yax", "zbx"}},
		"a drained hub, no dead one":  {twoHubs, "a~b b~x b~y b~z", topology.Bypassed{"a": first}, "x", []string{"yax"}},
		"the hub drained last":        {twoHubs, "", topology.Bypassed{"a": first, "b": second}, "x", []string{"ybx"}},
		"whatever its name":           {twoHubs, "", topology.Bypassed{"a": second, "b": first}, "x", []string{"yax"}},
		"drained rather than stopped": {twoHubs, "", topology.Bypassed{"a": stopping, "b": first}, "x", []string{"ybx"}},
		"a channel of a site":         {twoHubs, "", topology.Bypassed{"a": first}, "xay", []string{"xby", "ybx", "ax"}},
		"a channel of its own":        {twoHubs, "", topology.Bypassed{"a": first}, "axy", []string{"xay", "yax"}},
		"a segment for each hub":      {"a~x a~y | b~x b~y", "", topology.Bypassed{"a": first}, "x", []string{"ybx"}},
		"own names in two segments":   {"a~b a~x a~y | a~b b~x b~y", "", topology.Bypassed{"a": first}, "a", []string{"xa", "ya"}},
		"two hubs and two segments":   {"a~b b~x | a~b a~x", "", topology.Bypassed{"a": first, "b": second}, "x", []string{"ax", "bx"}},
		"a hub two hops behind one":   {"a~y y~b b~x | a~x", "", topology.Bypassed{"a": first, "b": second}, "x", []string{"ax", "ybx"}},
		"both behind a blocked pair":  {"x~y y~a y~b | b~x | a~x", "x~y", topology.Bypassed{"a": first, "b": second}, "x", []string{"ax", "ybx"}},
		"the longest way that works":  {"a~b b~c c~d d~e e~f f~g g~a", "", topology.Bypassed{"a": first}, "b", []string{"gfedcb"}},
		"no way that is too long":     {"a~b b~c c~d d~e e~f f~g g~h h~a", "", topology.Bypassed{"a": first}, "b", []string{"hab", "ghab"}},
		"nor one for a group behind":  {"a~b b~c c~d d~e e~f f~g g~a g~x", "", topology.Bypassed{"a": first}, "b", []string{"xgab"}},
	} {
		t.Run(name, func(t *testing.T) {
			forest := graphOfText(c.links, c.blocked).Bypassing(c.bypassed).Forest(strings.Split(c.announcing, ""))
			for _, want := range c.paths {
				if got := strings.Join(forest.Path(want[:1], want[len(want)-1:]), ""); got != want {
					t.Errorf("the path is %q, want %q", got, want)
				}
			}
		})
	}
}

// joinedAround reports whether a path joins two groups that passes no bypassed one.
func joinedAround(graph *spt.Graph, bypassed topology.Bypassed, from, to string) bool {
	reached := map[string]bool{to: true}
	for queue := []string{to}; len(queue) > 0; queue = queue[1:] {
		if _, shunned := bypassed[queue[0]]; shunned && queue[0] != to {
			continue
		}
		for peer := range graph.Neighbors(queue[0]) {
			if !reached[peer] {
				reached[peer], queue = true, append(queue, peer)
			}
		}
	}
	return reached[from]
}

func TestNoPathPassesABypassedGroupWithoutNeed(t *testing.T) {
	const seedOfTwoBypassedHubs = 985717455
	if path := rapid.Custom(drawNeedlessPath).Example(seedOfTwoBypassedHubs); path != "" {
		t.Fatal(path)
	}
	rapid.Check(t, func(t *rapid.T) {
		if path := drawNeedlessPath(t); path != "" {
			t.Fatal(path)
		}
	})
}

// drawNeedlessPath draws a graph, and describes a path that passes a bypassed group without need, if it has one.
func drawNeedlessPath(t *rapid.T) string {
	groups, graph := drawGraph(t)
	to := rapid.SampledFrom(groups).Draw(t, "announcing")
	for _, from := range groups {
		path := graph.Forest([]string{to}).Path(from, to)
		passes := len(path) > 2 && slices.ContainsFunc(path[1:len(path)-1], func(group string) bool { return graph.Bypassed()[group].Degree > 0 })
		for _, segment := range graph.Segments() {
			// In a larger segment some way around may be too long.
			if passes && segment.Graph.Len() <= 6 && joinedAround(segment.Usable(), graph.Bypassed(), from, to) {
				return fmt.Sprintf("the path %v passes one of %v, and segment %s has a way around", path, graph.Bypassed(), segment.Name)
			}
		}
	}
	return ""
}

func TestRelays(t *testing.T) {
	for text, want := range map[[2]string]bool{
		{"a~x a~y", ""}:         true,
		{"a~x | a~y", ""}:       false,
		{"a~x a~y x~y", ""}:     false,
		{"a~x a~y x~y", "x~y"}:  true,
		{"a~x a~y", "a~y"}:      false,
		{"a~x | a~y a~z", ""}:   true,
		{"a~x x~y y~z z~b", ""}: false,
	} {
		if got := graphOfText(text[0], text[1]).Relays("a"); got != want {
			t.Errorf("a relays in %q: %t, want %t", text, got, want)
		}
	}
}

func TestLeafCanMakeTheDetourTooLong(t *testing.T) {
	const ring, twoHubs = "a~b b~c c~d d~e e~f f~g g~a", "a~b a~c a~d a~e a~f a~x b~c b~d b~e b~f b~x"
	drained := topology.Bypassed{"a": {Degree: 1}}
	for links, long := range map[string]bool{ring: false, ring + " g~x": true, twoHubs: false} {
		graph := graphOfText(links, "").Bypassing(drained)
		if pair, found := graph.LongDetour("a"); found != long || graph.KeepsPaths("x") == long {
			t.Errorf("%s: paths pass a between %q, and x keeps the paths of others: %t", links, pair, graph.KeepsPaths("x"))
		}
	}
}

func TestSharedTreeOfAServiceBeginsAtAGroupThatIsNotBypassed(t *testing.T) {
	graph := graphOfText("a~b b~c c~d d~e e~f f~a", "").Bypassing(topology.Bypassed{"a": {Degree: 1}})
	layout := graph.Layout("service", func() topology.Service {
		return topology.Service{Sites: [][]string{{"a"}, {"c"}, {"e"}}, Root: "a"}
	})
	if path := layout.Forest([]string{"c"}).Path("f", "c"); layout.Root != "c" || slices.Contains(path, "a") {
		t.Errorf("the root is %q, and a path is %v", layout.Root, path)
	}
}

// A site with an instance of its own does not miss that of its only hub.
func TestGroupWithoutAPathReachesItself(t *testing.T) {
	ways := graphOfText("a~x a~y", "").Ways(func(string, string) bool { return false })
	sites := []string{"x", "y"}
	if !ways.EachReachesOne(sites, sites) || ways.EachReachesOne(sites, sites[:1]) {
		t.Error("each site must reach itself, and not the other")
	}
}
