package clusterfiles

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/northbound/fleetdoc"
)

const (
	registrationKey = "topology.registration_auth"
	noRegistration  = string(config.RegistrationNone)
	nextApply       = `the next "slim-cp topology apply ` + TopologyFile + `"`
)

// warnOfFleetKeys warns of shared settings that applying the topology file would undo, since that file
// replaces the whole fleet configuration. The warnings show no values, because some are secrets.
func (d *directory) warnOfFleetKeys(ctx context.Context, shared, settings *yaml.Node) {
	if shared == nil {
		return
	}
	content, _ := d.read(ctx, TopologyFile) // A file that cannot be read or parsed has none of the settings.
	fleet, _ := parseTree(content)
	for _, key := range fleetdoc.Keys() {
		if key == registrationKey { // Compare only the secrets: the other keys of registration_auth are per replica, or belong in both files.
			key += ".secrets"
		}
		path := strings.Split(key, ".")
		own := flatten(lookUp(shared, path...))
		if lookUp(settings, path...) != nil && !maps.EqualFunc(own, flatten(lookUp(fleet, path...)), slices.Equal) {
			d.warnOfKey(key, "this belongs to the fleet configuration, so %s would undo it: move it into %s", nextApply, TopologyFile)
		}
	}
	if own := registrationAuthType(settings); lookUp(shared, "topology") != nil && own != registrationAuthType(fleet) {
		d.warnOfKey(registrationKey+".type", "it is %.40q here, and %s would make it %.40q: write the same type into both files",
			own, nextApply, registrationAuthType(fleet))
	}
}

func registrationAuthType(settings *yaml.Node) string {
	return cmp.Or(textAt(settings, "topology", "registration_auth", "type"), noRegistration)
}
