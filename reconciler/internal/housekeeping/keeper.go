package housekeeping

import (
	"context"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Options are what a Keeper needs.
type Options struct {
	Store *fsm.Store
	// Propose commits a command under the leader's term. A refusal by Apply is an error too.
	Propose func(context.Context, *slimcppb.Command) (fsm.Result, error)
	Logger  hclog.Logger
}

// Keeper lives for one leadership. Create it with New.
type Keeper struct {
	Options
	unlinked chan struct{} // It holds a token while links are left over in the state.
}

// New returns a keeper that does nothing until Run.
func New(options Options) *Keeper { return &Keeper{Options: options, unlinked: make(chan struct{}, 1)} }

// Run returns when the context has ended and no proposal is under way.
func (k *Keeper) Run(ctx context.Context) {
	var running sync.WaitGroup
	running.Go(func() { k.purge(ctx) })
	running.Go(func() { k.makeLinks(ctx) })
	running.Go(func() { k.renderSegments(ctx) })
	running.Wait()
}
