package fsm

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/suite"
)

func TestATenantsFirstEdgeLeavesTheRoutesOfOthersApplied(t *testing.T) {
	s := linked(t, "abh", "ha")
	s.start("b")
	s.announce(s.sessions["h"], appName("api", 1))
	trees := s.view().meta.TreesRevision
	s.must(topologyCommand(append(s.segments, linksSegment("tenant", [2]string{"h", "b"}), linksSegment("later", [2]string{"h", "x"}))...))
	record, _ := s.view().NameRecord(instanceIn("b"))
	if _, ok := s.view().LinkBetween("h", "b"); !ok || s.view().meta.TreesRevision != trees || record.Revision != s.view().Index() {
		t.Errorf("linked %v; the trees went from revision %d to %d, the tenant's name has %d", ok, trees, s.view().meta.TreesRevision, record.Revision)
	}
}

// The edge makes the other groups forwarders of the withdrawn name, so its removal waits for them.
func TestAFirstEdgeOfAGroupWithATombstoneAsksEveryNode(t *testing.T) {
	s := linked(t, "abh", "ha")
	s.start("b")
	s.withdraw(s.sessions["b"], instanceIn("b"))
	s.must(topologyCommand(linksSegment("segment-0", [2]string{"h", "a"}, [2]string{"h", "b"})))
	equal(t, "revision of the trees", s.view().meta.TreesRevision, s.view().Index())
}

// routeRevisions returns the revision of each route over a link with two ends.
func routeRevisions(v *View) map[string]uint64 {
	routes := map[string]uint64{}
	for record := range v.Names() {
		for group := range v.Groups() {
			for _, hop := range v.Paths(v.ClassOf(record)).Hops(group.Name) {
				if link, linked := v.LinkBetween(group.Name, hop.Peer); linked && link.DestNode != "" {
					routes[fmt.Sprint(record.Name, group.Name, link.ID)] = v.RouteRevision(link, group.Name+"/n", record)
				}
			}
		}
	}
	return routes
}

// TestANewRouteHasANewRevision changes groups, topology, instances and rules at random. A route that
// came over an old link with an old revision would count as applied, and nobody would set it.
func TestANewRouteHasANewRevision(t *testing.T) {
	suite.Long(t)
	rapid.Check(t, func(t *rapid.T) {
		d := drawTopology(t)
		s := newSites(t, flowSchema, d.groups[:1], d.segments[:rapid.IntRange(1, len(d.segments)).Draw(t, "first segments")]...)
		var rules []*slimcppb.NameRule
		managed := rapid.Bool().Draw(t, "managed by commands")
		if managed {
			s.segments = nil
			s.setRules(false)
			s.must(&slimcppb.Command{Payload: &slimcppb.Command_AddSegment{AddSegment: &slimcppb.AddSegment{Name: "other"}}})
		}
		for range 30 {
			before, group := s.view(), rapid.SampledFrom(d.groups).Draw(t, "group")
			name := appName("svc", rapid.ByteRange(1, 4).Draw(t, "instance"))
			session, present := s.sessions[group]
			switch step := rapid.IntRange(0, 9).Draw(t, "step"); {
			case !present:
				s.sessions[group] = s.register(group, "n")
			case step < 4:
				s.announce(session, name)
			case step < 5:
				s.withdraw(session, name)
			case step < 6:
				s.lose(session)
				before = s.view()
				s.must(departCommand(group+"/n", session))
				delete(s.sessions, group)
			case step < 7:
				rules = []*slimcppb.NameRule{drawRule(t, d.groups).NameRule}
				s.setRules(false, rules...)
			case managed:
				s.apply(&slimcppb.Command{Payload: &slimcppb.Command_AddEdge{AddEdge: &slimcppb.AddEdge{
					Segment: []string{DefaultSegment, "other"}[step%2], GroupA: group, GroupB: rapid.SampledFrom(d.groups).Draw(t, "peer"),
				}}})
			default:
				pair := [2]string{group, rapid.SampledFrom(d.groups).Draw(t, "peer")}
				s.segments = append(slices.Clone(s.segments), linksSegment(fmt.Sprint("more-", len(s.segments)), pair))
				s.setRules(false, rules...)
			}
			old := routeRevisions(before)
			for route, revision := range routeRevisions(s.view()) {
				if _, known := old[route]; !known && revision != s.view().Index() {
					t.Fatalf("route %s is new at index %d, and has revision %d; segments %v, rules %v", route, s.view().Index(), revision, s.segments, rules)
				}
			}
			if s.stand(); s.view().Check() != nil {
				t.Fatal(s.view().Check())
			}
		}
	})
}

// Group h has a nearer instance than that in c, which is the only one that f can reach.
func TestACallerOfTheNearestInstanceGivesOthersRoutes(t *testing.T) {
	s := linked(t, "bcdh", "fh hd dc", "bh")
	s.setRules(false, &slimcppb.NameRule{Match: "org/*/*", Nearest: true})
	s.start("bc")
	s.want("c", "dc")
	if s.register("f", "n"); s.view().meta.TreesRevision != s.view().Index() {
		t.Error("group h is not asked for its new route")
	}
	s.stand()
	s.want("c", "dc fh hd")
}
