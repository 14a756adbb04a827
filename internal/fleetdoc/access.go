package fleetdoc

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/internal/shorten"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// maxAccessKeys bounds the keys that are named for one part.
const maxAccessKeys = 10

// accessParts are the parts of a fleet configuration that decide who reaches what.
var accessParts = []struct {
	name string
	copy func(to, from *slimcppb.FleetConfig)
}{
	{"the guard", func(to, from *slimcppb.FleetConfig) { to.Guard = from.GetGuard() }},
	{"the rules for names", func(to, from *slimcppb.FleetConfig) { to.Names = from.GetNames() }},
	{"the segments", func(to, from *slimcppb.FleetConfig) { to.Topology = from.GetTopology() }},
	{"the authentication of nodes", func(to, from *slimcppb.FleetConfig) { to.RegistrationAuth = from.GetRegistrationAuth() }},
}

// AccessChanges has one text for each such part in which two states differ, as in
// "the guard: guard.mode: enforce -> report". Segments that commands manage count as those of a file.
func AccessChanges(before, after *slimcppb.GetFleetConfigResponse) (texts []string) {
	was, is := withCommandSegments(before), withCommandSegments(after)
	for _, part := range accessParts {
		old, next := Defaults(), Defaults()
		part.copy(old, was)
		part.copy(next, is)
		var lines []string
		for _, change := range Compare(old, next) {
			lines = append(lines, line(change, func(value string) string { return shorten.Text(value, maxSummaryValue, "…") }))
		}
		if more := len(lines) - maxAccessKeys; more > 0 {
			lines = slices.Concat(lines[:maxAccessKeys], []string{fmt.Sprintf("and %d more", more)})
		}
		if len(lines) > 0 {
			texts = append(texts, part.name+": "+strings.Join(lines, "; "))
		}
	}
	return texts
}

func withCommandSegments(shown *slimcppb.GetFleetConfigResponse) *slimcppb.FleetConfig {
	fleet := proto.CloneOf(orDefaults(shown.GetConfig()))
	if segments := shown.GetCommandSegments(); len(segments) > 0 {
		fleet.Topology = &slimcppb.Topology{Segments: segments}
	}
	return fleet
}
