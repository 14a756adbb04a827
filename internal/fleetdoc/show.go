package fleetdoc

import (
	"cmp"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Show returns the active fleet configuration with a marker for each secret, and what
// commands manage beside it.
func Show(view *fsm.View) *slimcppb.GetFleetConfigResponse {
	shown := &slimcppb.GetFleetConfigResponse{Config: WithMarkers(view.Fleet()), Index: view.FleetRevision()}
	if !view.ConfigManaged() {
		shown.CommandSegments = commandSegments(view)
	}
	for secret, ofFile := range view.Secrets() {
		if !ofFile {
			shown.CommandSecrets = append(shown.CommandSecrets, secret.Group)
		}
	}
	shown.File = file(shown)
	return shown
}

func commandSegments(view *fsm.View) (segments []*slimcppb.Segment) {
	for _, info := range view.Segments() {
		segment := &slimcppb.Segment{Name: info.Name}
		var link *slimcppb.Adjacency
		for _, edge := range info.Edges {
			if link.GetGroup() != edge[0] {
				link = &slimcppb.Adjacency{Group: edge[0]}
				segment.Links = append(segment.Links, link)
			}
			link.Neighbors = append(link.Neighbors, edge[1])
		}
		if link != nil || info.Name != fsm.DefaultSegment {
			segments = append(segments, segment)
		}
	}
	return segments
}

// WithMarkers returns a copy in which each secret is one to keep.
func WithMarkers(fleet *slimcppb.FleetConfig) *slimcppb.FleetConfig {
	fleet = proto.CloneOf(fleet)
	for i, secret := range fleet.GetSecrets() {
		fleet.Secrets[i] = &slimcppb.GroupSecret{Group: secret.GetGroup(), Keep: true}
		if secret.GetOld() != nil {
			fleet.Secrets[i].Old = &slimcppb.GroupSecret{Group: secret.GetGroup(), Keep: true}
		}
	}
	return fleet
}

// WithStandIns returns a copy that can be checked without the state: each secret to keep
// has some valid value.
func WithStandIns(fleet *slimcppb.FleetConfig) *slimcppb.FleetConfig {
	fleet = proto.CloneOf(fleet)
	for _, secret := range fleet.GetSecrets() {
		for ; secret != nil; secret = secret.GetOld() {
			if secret.GetKeep() {
				secret.Secret, secret.Keep = make([]byte, fsm.MinSecretBytes), false
			}
		}
	}
	return fleet
}

// file has no index and no time in it, so that it changes in git only when the settings do.
func file(shown *slimcppb.GetFleetConfigResponse) string {
	var b strings.Builder
	b.WriteString("# The fleet configuration, for \"slim-cp topology apply\".\n")
	if len(shown.GetConfig().GetSecrets()) > 0 {
		b.WriteString("# \"keep\" stands for the secret that a group has.\n")
	}
	for _, top := range keysOf(shown.GetConfig()) {
		top.write(&b, "", "")
		if top.name != "topology" {
			continue
		}
		if groups := shown.GetCommandSecrets(); len(groups) > 0 {
			b.WriteString("  # \"group add\" has set the secrets of " + list(groups) + ".\n")
		}
		if segments := shown.GetCommandSegments(); len(segments) > 0 {
			b.WriteString("  # Commands manage the topology. Uncomment what follows to let this file manage it.\n")
			segmentsKey(segments).write(&b, "  # ", "  # ")
		}
	}
	return b.String()
}

// write begins the first line with one text, and the others with another.
func (k key) write(b *strings.Builder, first, indent string) {
	if k.item {
		first += "- "
		for _, child := range k.below {
			child.write(b, first, indent+"  ")
			first = indent + "  "
		}
		return
	}
	indent += "  "
	for line := range strings.SplitSeq(k.name+": "+cmp.Or(k.lines, k.value), "\n") {
		b.WriteString(strings.TrimRight(first+line, " ") + "\n")
		first = indent
	}
	for _, child := range k.below {
		child.write(b, indent, indent)
	}
}
