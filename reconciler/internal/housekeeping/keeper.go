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
	// Propose commits a command under the leader's term. It also returns an error if the state machine
	// refuses the command.
	Propose func(context.Context, *slimcppb.Command) (fsm.Result, error)
	Logger  hclog.Logger
}

// Keeper runs the housekeeping loops of one leadership. Create it with New.
type Keeper struct {
	Options
	linksPending chan struct{} // has a token while the state has links left to create
}

// New returns a keeper that does nothing until Run.
func New(options Options) *Keeper {
	return &Keeper{Options: options, linksPending: make(chan struct{}, 1)}
}

// Run runs the housekeeping loops. It returns when the context has ended and no proposal is under way.
func (k *Keeper) Run(ctx context.Context) {
	var running sync.WaitGroup
	running.Go(func() { k.runPurge(ctx) })
	running.Go(func() { k.makeLinks(ctx) })
	running.Go(func() { k.renderSegments(ctx) })
	running.Wait()
}
