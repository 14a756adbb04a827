package housekeeping

import (
	"context"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// makeLinksPause is between two entries that go on with links, so that other
	// entries and the drivers' work on the links have their turn.
	makeLinksPause = 10 * time.Millisecond
	// makeLinksRetry is the pause after one that was not committed.
	makeLinksRetry = time.Second
)

// Follow wakes makeLinks if links are left over.
func (k *Keeper) Follow(view *fsm.View) {
	if view.UnlinkedGroups() == 0 {
		return
	}
	sleep.Wake(k.unlinked)
}

// makeLinks has the log go on with the links that its entries left over, one entry at a
// time: what others propose meanwhile waits for one of them at most.
func (k *Keeper) makeLinks(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-k.unlinked:
		}
		for k.Store.View().UnlinkedGroups() > 0 {
			pause := makeLinksPause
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
