package housekeeping

import (
	"context"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// makeLinksInterval is the wait between two MakeLinks commands, so that other commands and the
	// drivers' work on the new links are not starved.
	makeLinksInterval = 10 * time.Millisecond
	// makeLinksRetry is the wait after a MakeLinks command that was not committed.
	makeLinksRetry = time.Second
)

// Follow wakes makeLinks if the view has groups whose links have yet to be created.
func (k *Keeper) Follow(view *fsm.View) {
	if view.UnlinkedGroups() == 0 {
		return
	}
	sleep.Wake(k.linksPending)
}

// makeLinks proposes MakeLinks until all groups have their links. It proposes one entry at a time, so
// other proposals wait for one such entry at most.
func (k *Keeper) makeLinks(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-k.linksPending:
		}
		for k.Store.View().UnlinkedGroups() > 0 {
			pause := makeLinksInterval
			payload := &slimcppb.Command_MakeLinks{MakeLinks: &slimcppb.MakeLinks{}}
			if _, err := k.Propose(ctx, &slimcppb.Command{Payload: payload}); err != nil {
				k.Logger.Debug("could not make the remaining links", "error", err)
				pause = makeLinksRetry
			}
			if !sleep.For(ctx, pause) {
				return
			}
		}
	}
}
