package preflight

import (
	"fmt"
	"testing"

	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/test/rig/authority"
)

func TestAuthorityOfSitesOnTheNorthboundGetsAWarning(t *testing.T) {
	sites, operators := authority.New(t), authority.New(t)
	ofSites, ofOperators := sites.Issue(t, "replica"), operators.Issue(t, "replica")
	trust := func(a *authority.Authority) string { return fmt.Sprintf(", client_ca: {type: file, path: %q}", a.CA()) }
	for name, c := range map[string]struct {
		north, south string
		warnings     int
	}{
		"it has signed the southbound's certificate": {ofSites + trust(sites) + "}", ofSites, 1},
		"the southbound trusts it":                   {ofSites + trust(sites) + "}", ofOperators + trust(sites), 1},
		"there are roles":                            {ofSites + trust(sites) + "}, roles: {admin: {names: [alice]}}", ofSites, 0},
		"operators have their own":                   {ofSites + trust(operators) + "}", ofSites + trust(sites), 0},
	} {
		settings, err := config.Parse("x.yaml", fmt.Appendf(nil, "northbound: {endpoint: 127.0.0.1:1, tls: {source: %s}\nsouthbound: {endpoint: 127.0.0.1:2, tls: {source: %s}}", c.north, c.south))
		if err != nil {
			t.Fatal(err)
		}
		if warnings := SharedAuthorities(t.Context(), "x.yaml", settings); len(warnings) != c.warnings {
			t.Errorf("%s: %v", name, warnings)
		}
	}
}
