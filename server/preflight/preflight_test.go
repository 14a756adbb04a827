package preflight

import (
	"testing"

	"github.com/slim-cp/slim-cp/cluster"
)

func TestLimitIsThatOfTheLog(t *testing.T) {
	if maxCommandBytes != cluster.MaxCommandBytes {
		t.Errorf("%d, the log takes %d", maxCommandBytes, cluster.MaxCommandBytes)
	}
}
