package neighbours

import (
	"maps"
	"slices"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// guardTerms returns the guard's configuration, by which a group's sidecars authorize tenants' messages
// (protocol G1). A group that is not trusted gets nil, since the configuration reveals the other
// tenants.
func (e *listSnapshot) guardTerms(group string) *slimcppb.GuardTerms {
	guard := e.view.Guard()
	if !slices.Contains(guard.GetTrusted(), group) {
		return nil
	}
	if e.segments == nil {
		for _, segment := range e.graph.Segments() {
			groups := slices.DeleteFunc(segment.Graph.Vertices(), func(other string) bool { return !segment.Graph.HasEdges(other) })
			e.segments = append(e.segments, &slimcppb.GroupList{Groups: groups})
		}
	}
	terms := &slimcppb.GuardTerms{Guard: guard, Names: e.view.Fleet().GetNames(), Segments: e.segments, Links: map[string]string{}}
	for peer := range e.view.LinkedGroups(group) {
		if link, ok := e.view.LinkBetween(group, peer); ok {
			terms.Links[link.ID] = peer
		}
	}
	return terms
}

// sameTerms reports whether two GuardTerms are equal. It compares pointers, since views and snapshots
// share what has not changed.
func sameTerms(a, b *slimcppb.GuardTerms) bool {
	return a.GetGuard() == b.GetGuard() && a.GetNames() == b.GetNames() &&
		slices.Equal(a.GetSegments(), b.GetSegments()) && maps.Equal(a.GetLinks(), b.GetLinks())
}
