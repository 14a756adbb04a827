package undeletable

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
)

// Each new link cuts traffic for a moment, so a pair of groups gets one a second at most (protocol N6).
func TestUndeletableRoutesReplaceALinkSeldom(t *testing.T) {
	type ask struct {
		after time.Duration // since the one before
		link  *fsm.Link
		want  time.Duration // until the link may be made anew
	}
	ab := func(id string, revision uint64) *fsm.Link {
		return &fsm.Link{ID: id, SourceGroup: "a", DestGroup: "b", SourceRevision: revision}
	}
	ba := &fsm.Link{ID: "reverse", SourceGroup: "b", DestGroup: "a", SourceRevision: 7}
	ac := &fsm.Link{ID: "other", SourceGroup: "a", DestGroup: "c", SourceRevision: 1}
	for name, asks := range map[string][]ask{
		"a name has moved": {
			{0, ab("1", 1), 0},
			{0, ab("2", 2), time.Second},
			{600 * time.Millisecond, ab("2", 2), 400 * time.Millisecond},
			{400 * time.Millisecond, ab("2", 2), 0},
		},
		"the pair is linked the other way round": {
			{0, ab("1", 1), 0},
			{100 * time.Millisecond, ba, 900 * time.Millisecond},
		},
		"another pair": {
			{0, ab("1", 1), 0},
			{0, ac, 0},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				log := NewReplaceLimiter()
				for i, ask := range asks {
					if ask.after > 0 {
						<-time.After(ask.after)
					}
					if got := log.Reserve(ask.link); got != ask.want {
						t.Errorf("question %d: wait %v, want %v", i+1, got, ask.want)
					}
				}
			})
		})
	}
}
