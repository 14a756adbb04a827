package scenarios_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

func TestLogTellsTheLifeOfALink(t *testing.T) {
	var log strings.Builder
	world.Run(t, world.Options{Log: &log}, func(t *testing.T, w *world.World) {
		source := w.Join("a", "1", world.NoExternal)
		destination := w.Join("b", "1")
		w.Converge()
		bubble.Pass(time.Second) // the leader logs what it has seen
		destination.RefuseConnections(true)
		source.CloseStream()
		<-time.After(3 * time.Second)
		destination.RefuseConnections(false)
		<-time.After(3 * time.Minute) // sweeps say nothing
		w.SetTopology(world.Segment("default", "x~y"))
		w.Converge()
		bubble.Pass(time.Second) // the leader logs what it has seen
	})
	got := regexp.MustCompile(`link (is up|is down|removed):`).FindAllString(log.String(), -1)
	if want := []string{"link is up:", "link is down:", "link is up:", "link removed:"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q in\n%s", got, want, &log)
	}
}
