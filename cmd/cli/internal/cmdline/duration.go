package cmdline

import (
	"fmt"
	"time"

	"github.com/slim-cp/slim-cp/internal/files/input"
)

// ParseDuration parses a duration as configuration files write it, which includes days and weeks.
func ParseDuration(text string) (time.Duration, error) {
	length, ok := input.ParseDuration(text)
	if !ok {
		return 0, fmt.Errorf("duration %q: accepted are texts like 15s, 200ms or 1m30s", text)
	}
	return length, nil
}
