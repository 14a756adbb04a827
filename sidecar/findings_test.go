package sidecar

import (
	"testing"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func TestFailingLinkIsALossOnlyWithoutAnother(t *testing.T) {
	failing := []*slimcppb.SiteLink{{Address: "127.0.0.1:1", Error: "connection refused"}}
	for isLinked, want := range map[bool]slimcppb.Impact{false: loss, true: none} {
		if found := linkFindings(failing, isLinked, true); len(found) != 1 || found[0].GetImpact() != want {
			t.Errorf("the site has another link: %t; the findings are %v", isLinked, found)
		}
	}
}
