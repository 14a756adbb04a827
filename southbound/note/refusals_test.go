package note

import (
	"strings"
	"testing"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func TestRefusalsAreBoundedAndTheRecentOnesStay(t *testing.T) {
	recent := &slimcppb.GuardRefusals{Tenant: "globex", Count: 1, Example: "two\nlines" + strings.Repeat("x", 10*maxExampleBytes)}
	given := []*slimcppb.GuardRefusals{{Tenant: strings.Repeat("a", 60), Count: 2}, recent, recent}
	all := boundedRefusals(given, 1<<20)
	if len(all) != 2 || all[1].GetTenant() != "globex" || strings.Contains(all[1].GetExample(), "\n") {
		t.Fatalf("with room for all: %v", all)
	}
	if few := boundedRefusals(given, maxExampleBytes+40); len(few) != 1 || few[0].GetTenant() != "globex" {
		t.Errorf("with room for one: %v", few)
	}
}
