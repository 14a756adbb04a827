//go:build e2e

package e2e_test

import (
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/page"
)

// The commands for a cluster on one machine run as printed, and print what the page shows.
func TestLocalCluster(t *testing.T) {
	t.Parallel()
	page.Paste(t, "", page.Blocks(t, "local-cluster.md"))
}
