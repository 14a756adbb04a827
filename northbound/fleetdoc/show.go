package fleetdoc

import (
	"cmp"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Show returns the active fleet configuration with its secrets masked. It also lists what operators
// manage by commands outside that configuration: segments, and the groups that have secrets.
func Show(view *fsm.View) *slimcppb.GetFleetConfigResponse {
	shown := &slimcppb.GetFleetConfigResponse{Config: WithSecretsMasked(view.Fleet()), Index: view.FleetRevision()}
	if !view.ConfigManaged() {
		shown.CommandSegments = commandSegments(view)
	}
	for secret, ofFile := range view.Secrets() {
		if !ofFile {
			shown.CommandSecrets = append(shown.CommandSecrets, secret.Group)
		}
	}
	shown.File = renderFile(shown)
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

// WithSecretsMasked returns a copy in which each secret is replaced by the marker "keep".
func WithSecretsMasked(fleet *slimcppb.FleetConfig) *slimcppb.FleetConfig {
	fleet = proto.CloneOf(fleet)
	for i, secret := range fleet.GetSecrets() {
		fleet.Secrets[i] = &slimcppb.GroupSecret{Group: secret.GetGroup(), Keep: true}
		if secret.GetOld() != nil {
			fleet.Secrets[i].Old = &slimcppb.GroupSecret{Group: secret.GetGroup(), Keep: true}
		}
	}
	return fleet
}

// WithDummySecrets returns a copy in which each "keep" marker is replaced by a valid dummy secret, so
// that it can be validated without the state.
func WithDummySecrets(fleet *slimcppb.FleetConfig) *slimcppb.FleetConfig {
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

// renderFile returns the fleet configuration as YAML. It includes no log index and no time, so that the
// file changes in git only when the settings change.
func renderFile(shown *slimcppb.GetFleetConfigResponse) string {
	var b strings.Builder
	b.WriteString("# The fleet configuration, for \"slim-cp topology apply\".\n")
	if len(shown.GetConfig().GetSecrets()) > 0 {
		b.WriteString("# \"keep\" stands for the secret that a group has.\n")
	}
	for _, top := range fileSections(shown.GetConfig()) {
		top.write(&b, "", "")
		if top.name != "topology" {
			continue
		}
		if groups := shown.GetCommandSecrets(); len(groups) > 0 {
			b.WriteString("  # \"group add\" has set the secrets of " + flowList(groups) + ".\n")
		}
		if segments := shown.GetCommandSegments(); len(segments) > 0 {
			b.WriteString("  # Commands manage the topology. Uncomment what follows to let this file manage it.\n")
			segmentsKey(segments).write(&b, "  # ", "  # ")
		}
	}
	return b.String()
}

// write writes the key and its children as YAML. The first line is prefixed with first, and the other
// lines are indented relative to indent.
func (k configKey) write(b *strings.Builder, first, indent string) {
	if k.isListItem {
		first += "- "
		for _, child := range k.children {
			child.write(b, first, indent+"  ")
			first = indent + "  "
		}
		return
	}
	indent += "  "
	for line := range strings.SplitSeq(k.name+": "+cmp.Or(k.blockValue, k.value), "\n") {
		b.WriteString(strings.TrimRight(first+line, " ") + "\n")
		first = indent
	}
	for _, child := range k.children {
		child.write(b, indent, indent)
	}
}
