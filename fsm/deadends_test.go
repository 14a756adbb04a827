package fsm

import (
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/suite"
)

// cut blocks the pair of two groups.
func (s *sites) cut(a, b string) {
	s.t.Helper()
	s.lose(s.sessions[a])
	s.must(avoidCommand(a+"/n", s.sessions[a], s.between(a, b)))
}

func TestATenantThatLostOneHubIsServedByTheOther(t *testing.T) {
	for _, hubs := range []string{"ab", "ba"} {
		lost, other := hubs[:1], hubs[1:]
		s := linkedInSchema6(t, "abce", "ca cb", "ea eb")
		s.start("ab")
		s.want(other, lost+"c c"+other+" e"+other)
		s.cut("e", lost)
		s.want(lost, "c"+lost)
		s.want(other, lost+"c c"+other+" e"+other)
		s.wantRevised(lost)
	}
}

// The name may be that of clients, whose replies take these routes.
func TestANameOfAHubAndATenantKeepsItsRoutes(t *testing.T) {
	s := linkedInSchema6(t, "abh", "ah", "bh")
	s.start("ah")
	s.want("a", "ha")
	s.want("h", "ah bh")
}

func TestNoRouteGoesUnlessThatMendsACallersSessions(t *testing.T) {
	s := linkedInSchema6(t, "abce", "ca cb", "ea eb")
	s.start("abc") // b would still pass e's sessions on to c
	s.cut("e", "a")
	s.want("a", "bc ca eb")
}

func TestDeadEndsCloseWhenTheUpgradeIsFinalized(t *testing.T) {
	s := linked(t, "abce", "ca cb", "ea eb")
	s.start("ab")
	s.cut("e", "a")
	s.want("a", "bc ca eb")
	s.must(&slimcppb.Command{Payload: &slimcppb.Command_RecordReplica{RecordReplica: &slimcppb.RecordReplica{ReplicaId: "cp-1", Schema: siblingSchema}}})
	s.must(&slimcppb.Command{Payload: &slimcppb.Command_FinalizeUpgrade{FinalizeUpgrade: &slimcppb.FinalizeUpgrade{Schema: siblingSchema}}})
	s.want("a", "ca")
	s.wantRevised("a")
}

// The other instances keep their routes to each other: they may be callers that need replies.
func TestAnInstanceBehindABlockedPairDrawsNoSessions(t *testing.T) {
	s := linkedInSchema6(t, "abcde", "ab bc cd de")
	s.start("abd")
	s.cut("d", "c")
	s.want("a", "ba cb")
	s.want("b", "ab cb")
	s.want("d", "ed")
	s.wantRevised("d")
}

func TestACallerWithoutAnotherInstanceKeepsItsBlockedPaths(t *testing.T) {
	s := linkedInSchema6(t, "abcd", "ab bc cd")
	s.start("ab")
	s.cut("c", "b")
	s.want("a", "ba cb dc")
	s.want("b", "ab cb dc")
}

func TestAChannelKeepsItsRoutesAcrossSegments(t *testing.T) {
	s := linkedInSchema6(t, "abh", "ah", "bh")
	s.announce(s.sessions["a"], instanceIn("a"))
	s.announce(s.sessions["h"], instanceIn("a"))
	s.start("h")
	s.want("a", "ah bh ha")
}

func TestFurtherTenantsAndTheirInstancesMoveNothing(t *testing.T) {
	s := newSites(t, siblingSchema, []string{"a", "b", "h"}, linksSegment("of-$group", [2]string{"h", "$group"}))
	s.start("ab")
	record, _ := s.view().NameRecord(instanceIn("a"))
	equal(t, "the revision of the first instance", s.view().NameRevision(record), record.Revision)
	s.start("h")
	trees := s.view().meta.TreesRevision
	s.register("c", "n")
	equal(t, "the revision of the trees", s.view().meta.TreesRevision, trees)
}

// TestNoRouteMovesWithoutANewRevision draws topologies, and changes that open and close dead ends.
func TestNoRouteMovesWithoutANewRevision(t *testing.T) {
	suite.Long(t)
	rapid.Check(t, func(t *rapid.T) {
		d := drawTopology(t)
		if rapid.Bool().Draw(t, "tenants") {
			d.segments = []*slimcppb.Segment{linksSegment("of-$group", [2]string{d.groups[0], "$group"})}
		}
		s := newSites(t, siblingSchema, d.groups, d.segments...)
		for range 12 {
			group := rapid.SampledFrom(d.groups).Draw(t, "group")
			before, index := s.hops(), s.view().Index()
			switch node, _ := s.view().Node(group + "/n"); {
			case node.State == NodeDeparted:
				s.sessions[group] = s.register(group, "n")
				s.stand()
			case !node.Connected():
				s.must(departCommand(node.ID, s.sessions[group]))
			case rapid.Bool().Draw(t, "announce"):
				s.announce(s.sessions[group], appName("svc", byte(slices.Index(d.groups, group))))
			case len(s.view().graph.Neighbors(group)) > 0 && rapid.Bool().Draw(t, "cut"):
				peer := rapid.SampledFrom(s.view().graph.Neighbors(group)).Draw(t, "peer")
				if _, linked := s.view().LinkBetween(group, peer); linked {
					s.cut(group, peer)
				}
			default:
				s.leave(group)
			}
			after := s.hops()
			if circling(allHops(after)) {
				t.Fatalf("messages circle in %v", after)
			}
			others := func(hops [][2]string) [][2]string {
				return slices.DeleteFunc(slices.Clone(hops), func(hop [2]string) bool { return slices.Contains(hop[:], group) })
			}
			for record := range s.view().Names() {
				revised := max(s.view().NameRevision(record), s.view().meta.TreesRevision) > index
				if !revised && !slices.Equal(others(before[record.Name]), others(after[record.Name])) {
					t.Fatalf("the routes of %v were %v, and are %v", record.Name, before[record.Name], after[record.Name])
				}
			}
			if s.reopen(); !maps.EqualFunc(s.hops(), after, slices.Equal) {
				t.Fatal("a snapshot has other routes")
			}
		}
	})
}
