package heartbeat

import (
	"testing"
	"testing/synctest"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func TestRoundTripRisesAtOnceAndFallsSlowly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Sender
		s.firstSentAt = time.Now().Add(-(1<<32 - 50) * time.Millisecond) // The stamps are about to wrap around.
		for _, step := range []struct{ takesMs, wantMs uint32 }{{100, 100}, {800, 800}, {100, 600}, {100, 450}, {60_000, 5000}} {
			beat := s.Next(true)
			<-time.After(time.Duration(step.takesMs) * time.Millisecond)
			s.OnEcho(&slimcppb.Beat{Stamp: beat.GetStamp()})
			if got := s.Next(true).GetRoundTripMs(); got != step.wantMs {
				t.Errorf("after a round trip of %d ms the beat says %d, want %d", step.takesMs, got, step.wantMs)
			}
		}
	})
}
