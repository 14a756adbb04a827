package sidecar

import (
	"os"
	"regexp"
	"testing"
	"time"
)

// The default of systemd differs between distributions.
func TestUnitsOutwaitAStepAside(t *testing.T) {
	for _, path := range []string{"deploy/systemd/slim-cp-node.service", "deploy/systemd/slim-cp-sidecar.service", "docs/sidecar.md"} {
		text, err := os.ReadFile("../" + path)
		match := regexp.MustCompile(`(?m)^TimeoutStopSec=(\d+)$`).FindSubmatch(text)
		if match == nil {
			t.Fatalf("%s sets no TimeoutStopSec: %v", path, err)
		}
		if limit, _ := time.ParseDuration(string(match[1]) + "s"); limit <= StepAsideLimit {
			t.Errorf("%s allows %v, and a step aside can take %v", path, limit, StepAsideLimit)
		}
	}
}
