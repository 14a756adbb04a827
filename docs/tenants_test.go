package docs_test

import (
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/config"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/sidecar/links/guard"
	"github.com/slim-cp/slim-cp/test/rig/page"
)

// A rule that lets the hubs into a tenant's channels must not let other tenants send to that tenant.
func TestRulesOfThePlatformKeepItsTenantsApart(t *testing.T) {
	settings, err := config.Parse("platform.yaml", []byte(page.Section(t, "tenants.md", "A platform with tenants")[0].Text))
	if err != nil {
		t.Fatal(err)
	}
	policy, err := guard.NewPolicy(&slimcppb.GuardTerms{
		Guard: settings.Guard.Proto(), Names: settings.Names.Proto(),
		Segments: []*slimcppb.GroupList{{Groups: []string{"hub-a", "hub-b", "acme"}}, {Groups: []string{"hub-a", "hub-b", "globex"}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	hashes := func(name string) (h guard.NameHashes) {
		for i, part := range strings.Split(name, "/") {
			h[i] = fsm.HashComponent(part)
		}
		return h
	}
	for tenant, other := range map[string]string{"acme": "globex", "globex": "acme"} {
		for to, want := range map[string]bool{
			"hub/api/chat": true, "hub-a/app/client": true, tenant + "/app/a-channel": true,
			"hub/internal/db": false, other + "/app/client": false, other + "/pay/ledger": false,
		} {
			if why := policy.PublishVerdict(tenant, hashes(tenant+"/app/client"), hashes(to)); (why == slimcppb.GuardReason_GUARD_REASON_NONE) != want {
				t.Errorf("from %s to %s: %v", tenant, to, why)
			}
		}
	}
}
