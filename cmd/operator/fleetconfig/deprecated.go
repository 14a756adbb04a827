// Package fleetconfig reads the fleet configuration of a file.
//
// Deprecated: Use [github.com/slim-cp/slim-cp/config/fleetconfig].
package fleetconfig

import (
	"github.com/slim-cp/slim-cp/config"
	"github.com/slim-cp/slim-cp/config/fleetconfig"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Load is [fleetconfig.Load].
func Load(path string) (fleet *slimcppb.FleetConfig, warnings []string, err error) {
	return fleetconfig.Load(path)
}

// FromSettings is [fleetconfig.FromSettings].
func FromSettings(settings *config.Config) *slimcppb.FleetConfig {
	return fleetconfig.FromSettings(settings)
}
