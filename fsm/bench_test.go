package fsm

import (
	"bytes"
	"fmt"
	"io"
	"runtime"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm/topology"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	benchGroups       = 100
	benchNamesOfGroup = 10
)

// starFleet is a star of benchGroups groups in which all links stand and each
// group announces benchNamesOfGroup names.
func starFleet(b *testing.B, nodes int) (*history, []SessionName) {
	b.Helper()
	h := star(b)
	var sessions []SessionName
	for i := range nodes {
		group := "hub"
		if at := i % benchGroups; at > 0 {
			group = fmt.Sprintf("spoke-%02d", at)
		}
		sessions = append(sessions, h.register(group, fmt.Sprintf("node-%05d", i)))
	}
	h.stand()
	for i, session := range sessions[:benchGroups] {
		var names []Name
		for j := range benchNamesOfGroup {
			names = append(names, appName(fmt.Sprintf("app-%02d", i), byte(j)))
		}
		h.announce(session, names...)
	}
	return h, sessions
}

// BenchmarkApplyAnnounce applies announcements of new names one by one, each with
// the publication of the view. The cost must not follow the size of the fleet.
func BenchmarkApplyAnnounce(b *testing.B) {
	for _, size := range []struct{ nodes, rules int }{{100, 0}, {1_000, 0}, {10_000, 0}, {100, 10}, {100, 1_000}} {
		name := fmt.Sprintf("nodes=%d", size.nodes)
		if size.rules > 0 {
			name = fmt.Sprintf("rules=%d", size.rules)
		}
		b.Run(name, func(b *testing.B) {
			h, sessions := starFleet(b, size.nodes)
			if size.rules > 0 {
				config := &slimcppb.FleetConfig{Topology: h.view().Fleet().GetTopology(), Names: &slimcppb.NameRules{}}
				for i := range size.rules {
					config.Names.Rules = append(config.Names.Rules, &slimcppb.NameRule{Match: fmt.Sprintf("org/bench/app-%04d", i), Announce: only("hub")})
				}
				h.store.state.meta.ActiveSchema = flowSchema
				h.must(&slimcppb.Command{Payload: &slimcppb.Command_SetFleetConfig{SetFleetConfig: &slimcppb.SetFleetConfig{Config: config}}})
			}
			const round = 10_000
			entries := make([]*slimcppb.Entry, round)
			for i := range entries {
				session := sessions[i%len(sessions)]
				name := Name{C0: "org", C1: "bench", C2: fmt.Sprintf("app-%04d", i*7919%round), ID: NoInstance}
				command := announceCommand(session, h.nextSequence(session), announcing(name)...)
				command.Generation = h.view().Generation()
				entries[i] = &slimcppb.Entry{Commands: []*slimcppb.Command{command}}
			}
			first := h.view().Index() + 1
			saved := h.store.Capture()
			at := 0
			b.ReportAllocs()
			for b.Loop() {
				if at == round { // begin again with the same state
					b.StopTimer()
					h.store.state = saved.tables.copy()
					at = 0
					b.StartTimer()
				}
				if result := h.store.Apply(first+uint64(at), testTerm, entries[at])[0]; result.Err != nil {
					b.Fatal(result.Err)
				}
				at++
			}
		})
	}
}

// BenchmarkApplyClaim applies the claim of a link over which many names travel, and
// publishes the view. Routes are not in the state, so the names cost nothing.
func BenchmarkApplyClaim(b *testing.B) {
	for _, names := range []int{100, 1_000, 10_000} {
		b.Run(fmt.Sprintf("names=%d", names), func(b *testing.B) {
			h := star(b)
			hub := h.register("hub", "node")
			spoke := h.register("spoke", "node")
			const chunk = 100
			for at := range names / chunk {
				var announced []Name
				for instance := range chunk {
					announced = append(announced, appName(fmt.Sprintf("app-%03d", at), byte(instance)))
				}
				h.announce([]SessionName{hub, spoke}[at%2], announced...)
			}
			link, _ := h.view().LinkBetween("hub", "spoke")
			session := h.commandSession(link.EndpointNode)
			command := claimCommand(session, h.nextSequence(session), link.ID, "claim")
			command.Generation = h.view().Generation()
			entry := &slimcppb.Entry{Commands: []*slimcppb.Command{command}}
			next := h.view().Index() + 1
			saved := h.store.Capture()
			b.ReportAllocs()
			for b.Loop() {
				h.store.state = saved.tables.copy()
				if result := h.store.Apply(next, testTerm, entry)[0]; result.Err != nil {
					b.Fatal(result.Err)
				}
			}
			if link, _ := h.view().LinkBetween("hub", "spoke"); link.Status != LinkApplied {
				b.Errorf("the claimed link is %v", link.Status)
			}
		})
	}
}

// BenchmarkApplyGroup applies the registration of a group that is new, with all that
// follows for its links, and compares the last of many groups with the twentieth. In a
// star each has one link; in a mesh an entry makes as many as its budget allows.
func BenchmarkApplyGroup(b *testing.B) {
	const few, many = 20, 400
	for name, topology := range map[string]*slimcppb.Command{
		"mesh": mesh(), "star": topologyCommand(linksSegment(DefaultSegment, [2]string{"g000", topology.Wildcard})),
	} {
		b.Run(name, func(b *testing.B) {
			h := newHistoryOf(b, 2)
			h.must(topology)
			var states []*Snapshot
			var entries []Batch
			for i, command := range h.registrations(many) {
				if i+1 == few || i+1 == many {
					states = append(states, h.store.Capture())
				}
				h.must(command)
				if i+1 == few || i+1 == many {
					entries = append(entries, h.log[len(h.log)-1])
				}
				h.makeLinks()
			}
			var spent [2]time.Duration
			for b.Loop() {
				for i := range entries {
					h.store.state = states[i].tables.copy()
					start := time.Now()
					h.store.ApplyBatch(entries[i : i+1])
					spent[i] += time.Since(start)
				}
			}
			b.ReportMetric(float64(spent[1])/float64(max(1, spent[0])), "last/twentieth")
		})
	}
}

// BenchmarkApplyRegister applies registrations of nodes that are known, with all
// that follows for their links, one by one.
func BenchmarkApplyRegister(b *testing.B) {
	for _, nodes := range []int{100, 1_000, 10_000} {
		b.Run(fmt.Sprintf("nodes=%d", nodes), func(b *testing.B) {
			h, sessions := starFleet(b, nodes)
			entries := make([]*slimcppb.Entry, len(sessions))
			i := 0
			for node := range h.view().Nodes() {
				lost := lostCommand(h.commandSession(node.ID))
				register := registerCommand(h.sessionName(), node.Group, node.LocalID, node.Details[0].ExternalEndpoint)
				lost.Generation, register.Generation = h.view().Generation(), h.view().Generation()
				entries[i] = &slimcppb.Entry{Commands: []*slimcppb.Command{lost, register}}
				i++
			}
			first := h.view().Index() + 1
			saved := h.store.Capture()
			at := 0
			b.ReportAllocs()
			for b.Loop() {
				if at == len(entries) {
					b.StopTimer()
					h.store.state = saved.tables.copy()
					at = 0
					b.StartTimer()
				}
				for _, result := range h.store.Apply(first+uint64(at), testTerm, entries[at]) {
					if result.Err != nil {
						b.Fatal(result.Err)
					}
				}
				at++
			}
		})
	}
}

// snapshotFleet is a star of 1,000 nodes that announce 10,000 names.
func snapshotFleet(b *testing.B) *history {
	b.Helper()
	h, sessions := starFleet(b, 1_000)
	for i, session := range sessions {
		var names []Name
		for j := range 9 {
			names = append(names, appName(fmt.Sprintf("own-%04d", i), byte(j)))
		}
		h.announce(session, names...)
	}
	return h
}

// BenchmarkSnapshot writes and reads the state of 1,000 nodes and 10,000 names.
// Taking it is what Apply waits for.
func BenchmarkSnapshot(b *testing.B) {
	h := snapshotFleet(b)
	data := snapshotBytes(b, h.store)
	b.Run("take", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			h.store.Capture()
		}
	})
	b.Run("write", func(b *testing.B) {
		b.ReportAllocs()
		b.SetBytes(int64(len(data)))
		for b.Loop() {
			if err := h.store.Capture().Write(io.Discard); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("read", func(b *testing.B) {
		b.ReportAllocs()
		b.SetBytes(int64(len(data)))
		for b.Loop() {
			if _, err := ReadSnapshot(bytes.NewReader(data)); err != nil {
				b.Fatal(err)
			}
		}
	})
}

// BenchmarkExpand expands topologies for the groups that are present, as each command
// does with which a group comes or goes.
func BenchmarkExpand(b *testing.B) {
	segment := func(name, group, neighbor string) *slimcppb.Segment {
		return &slimcppb.Segment{Name: name, Links: []*slimcppb.Adjacency{{Group: group, Neighbors: []string{neighbor}}}}
	}
	for name, segment := range map[string]*slimcppb.Segment{
		"star": segment("s", "g0000", topology.Wildcard), "mesh": segment("s", topology.Wildcard, topology.Wildcard),
		"spoke of each group": segment("s-$group", topology.GroupPlaceholder, "g0000"),
		"star of each group":  segment("s-$group", topology.GroupPlaceholder, topology.Wildcard),
	} {
		for _, n := range []int{400, 2_000} {
			b.Run(fmt.Sprintf("%s/groups=%d", name, n), func(b *testing.B) {
				state := newTables()
				state.fleet = &slimcppb.FleetConfig{Topology: &slimcppb.Topology{Segments: []*slimcppb.Segment{segment}}}
				var groups []string
				for i := range n {
					groups = append(groups, fmt.Sprintf("g%04d", i))
				}
				b.ReportAllocs()
				for b.Loop() {
					state.buildGraph(groups)
				}
			})
		}
	}
}

// TestSegmentsShareTheGroups: hundreds of segments that have all groups do not keep the
// groups' names each, and a group that comes or goes does not sort them for each.
func TestSegmentsShareTheGroups(t *testing.T) {
	const n, most = 400, 5_000 // bytes for a segment
	state := newTables()
	state.fleet = &slimcppb.FleetConfig{Topology: &slimcppb.Topology{Segments: []*slimcppb.Segment{
		{Name: "s-$group", Links: []*slimcppb.Adjacency{{Group: topology.GroupPlaceholder, Neighbors: []string{topology.Wildcard}}}},
	}}}
	var groups []string
	for i := range n {
		groups = append(groups, fmt.Sprintf("g%04d", i))
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	graph := state.buildGraph(groups)
	runtime.ReadMemStats(&after)
	if used := (after.TotalAlloc - before.TotalAlloc) / n; len(graph.Segments()) != n || used > most {
		t.Errorf("%d segments, %d bytes for each, want %d and at most %d", len(graph.Segments()), used, n, most)
	}
}

// BenchmarkTopologyOfManyGroups applies a topology to 400 groups while a node announces
// names, one between two entries that make links, and reports the longest that a name
// waited: for the entry before it, and its own.
func BenchmarkTopologyOfManyGroups(b *testing.B) {
	for name, topology := range map[string]*slimcppb.Command{
		"mesh":               mesh(),
		"two hubs":           topologyCommand(linksSegment("s-$group", [2]string{topology.GroupPlaceholder, "g000"}, [2]string{topology.GroupPlaceholder, "g001"})),
		"star of each group": topologyCommand(linksSegment("s-$group", [2]string{topology.GroupPlaceholder, topology.Wildcard})),
	} {
		b.Run(name, func(b *testing.B) {
			h := newHistoryOf(b, 2)
			commands := h.registrations(400)
			for _, command := range commands {
				h.must(command)
			}
			session := sessionNameFromProto(commands[0].GetRegisterNode().GetSession())
			saved, spoken := h.store.Capture(), h.spoken[session]
			var longest time.Duration
			entries := 0
			timed := func(command *slimcppb.Command) time.Duration {
				start := time.Now()
				h.must(command)
				return time.Since(start)
			}
			for b.Loop() {
				h.store.state, h.spoken[session] = saved.tables.copy(), spoken
				waited := timed(topology)
				for i := 0; ; i++ {
					waited += timed(announceCommand(session, h.nextSequence(session), announcing(appName("app", byte(i)))...))
					longest = max(longest, waited)
					entries++
					if h.view().UnlinkedGroups() == 0 {
						break
					}
					waited = timed(makeLinksCommand())
				}
			}
			b.ReportMetric(float64(longest.Microseconds())/1000, "ms/longest")
			b.ReportMetric(float64(entries)/float64(b.N), "entries/op")
		})
	}
}

// A segment that links nobody costs the same beside one other and beside a thousand.
func BenchmarkApplyEmptySegment(b *testing.B) {
	for _, others := range []int{1, 1000} {
		b.Run(fmt.Sprintf("others=%d", others), func(b *testing.B) {
			h := newHistoryOf(b, SchemaVersion)
			for i := range 20 {
				h.register(fmt.Sprintf("g%d", i), "n")
			}
			for i := range others {
				h.must(segmentCommand(fmt.Sprintf("s%d", i)))
			}
			for b.Loop() {
				h.must(segmentCommand("x"))
				h.must(removeSegmentCommand("x"))
			}
		})
	}
}
