package exit

import (
	"slices"
	"strings"
	"testing"
)

func TestARevocationThatHubsHaveMissedIsNotComplete(t *testing.T) {
	if err := IfHubsMissed(nil); err != nil {
		t.Errorf("without hubs: %v", err)
	}
	err := IfHubsMissed(slices.Repeat([]string{"hub/1"}, maxNamedHubs+2))
	if Code(err) != UnknownOutcome || !strings.Contains(err.Error(), "hub/1 and 2 more") {
		t.Errorf("got %v with the code %d", err, Code(err))
	}
}
