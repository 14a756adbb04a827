package fleetdoc

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/internal/text/shorten"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// maxAccessKeys limits the changed keys that AccessChanges lists for one part of the configuration.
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

// AccessChanges describes how two fleet configurations differ in who may reach what. It returns one
// text for each part that differs, as in "the guard: guard.mode: enforce -> report". Segments that
// operators manage by commands are compared like segments from a file.
func AccessChanges(before, after *slimcppb.GetFleetConfigResponse) (texts []string) {
	was, is := effectiveFleetConfig(before), effectiveFleetConfig(after)
	for _, part := range accessParts {
		old, next := Defaults(), Defaults()
		part.copy(old, was)
		part.copy(next, is)
		var lines []string
		for _, change := range Compare(old, next) {
			lines = append(lines, formatChange(change, func(value string) string { return shorten.Text(value, maxSummaryValueBytes, "…") }))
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

// effectiveFleetConfig returns a copy of the active fleet configuration. If operators manage the
// segments by commands, those segments are its topology.
func effectiveFleetConfig(shown *slimcppb.GetFleetConfigResponse) *slimcppb.FleetConfig {
	fleet := proto.CloneOf(orDefaults(shown.GetConfig()))
	if segments := shown.GetCommandSegments(); len(segments) > 0 {
		fleet.Topology = &slimcppb.Topology{Segments: segments}
	}
	return fleet
}
