package server

import (
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/internal/config"
)

func TestImportWaitsForReplicasThatHaveNotJoined(t *testing.T) {
	first := serving(t, lone(t, ""))
	for expected, waits := range map[int]bool{1: false, 2: true} {
		s := &Server{store: first.store, replica: first.replica, settings: &config.Config{Cluster: &config.Cluster{BootstrapExpect: expected}}}
		if reason := s.pendingImportReason(); strings.Contains(reason, "has not joined") != waits {
			t.Errorf("one replica of %d: %q", expected, reason)
		}
	}
}
