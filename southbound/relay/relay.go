package relay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/retry"
)

const (
	// relayTick is how often each side of a relay says that it is there. It is
	// shorter than the second after which a replica counts as not reached (protocol
	// C7).
	relayTick = 300 * time.Millisecond
	// relaySilence ends an attachment to a leader that says nothing.
	relaySilence = 5 * time.Second
	// attachTimeout bounds the attaching.
	attachTimeout = 2 * time.Second
)

// Peers is what a Relay needs of a replica. cluster.Replica is one.
type Peers interface {
	// LeaderConn returns the connection to the leader and its id, or an error if
	// nobody leads or this replica does.
	LeaderConn(bulk bool) (conn *grpc.ClientConn, leaderID string, err error)
	// LeaderChanged returns a channel that is closed when another replica may lead, or the
	// leader has begun its work.
	LeaderChanged() <-chan struct{}
	southbound.Leadership
}

// Options configure a Relay.
type Options struct {
	Service *southbound.Service
	Peers   Peers
	Logger  hclog.Logger
	// OrphanTimeout and OrphanSpread are those of southbound.OrphanOptions.
	OrphanTimeout time.Duration
	OrphanSpread  time.Duration
}

// Relay lets whoever leads reach the streams of this replica while it follows. It
// never ends a stream because the leader changes.
type Relay struct {
	service *southbound.Service
	peers   Peers
	logger  hclog.Logger
	orphans southbound.OrphanOptions

	attachments atomic.Uint64 // that began

	mu       sync.Mutex
	uplink   *uplink // nil: not attached
	draining bool
	noting   sync.Once     // closes noted
	noted    chan struct{} // closed when a leader knows that this replica drains
}

// New returns a relay that does nothing until Run.
func New(options Options) *Relay {
	options.Logger = cmp.Or(options.Logger, hclog.NewNullLogger())
	r := &Relay{
		service: options.Service, peers: options.Peers, logger: options.Logger,
		noted: make(chan struct{}),
		orphans: southbound.OrphanOptions{
			Leadership: options.Peers, Logger: options.Logger, Timeout: options.OrphanTimeout, Spread: options.OrphanSpread,
		},
	}
	r.service.Observe(&southbound.Hooks{
		Ready: func(_ string, session fsm.SessionName) {
			r.tell(func(u *uplink) {
				if callable, ok := r.service.Session(session); ok {
					u.ready(callable)
				}
			})
		},
		Ended: func(nodeID string, session fsm.SessionName) { r.tell(func(u *uplink) { u.ended(nodeID, session) }) },
		Burst: func(nodeID string, session fsm.SessionName) { r.tell(func(u *uplink) { u.burst(nodeID, session) }) },
		RouteQueries: func(nodeID string, session fsm.SessionName, queries []*slimcppb.RouteQuery) {
			r.tell(func(u *uplink) { u.routeQueries(nodeID, session, queries) })
		},
		MissedBeat: func(nodeID string, session fsm.SessionName) {
			r.tell(func(u *uplink) { u.missedBeat(nodeID, session) })
		},
	})
	return r
}

// Run keeps this replica attached to the leader until the context ends. It
// returns when all its goroutines have ended.
func (r *Relay) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { r.service.EndOrphaned(ctx, r.orphans) })
	var tries retry.Backoff
	for ctx.Err() == nil {
		changed := r.peers.LeaderChanged()
		events, leader, err := r.peers.LeaderConn(false)
		calls, again, bulkErr := r.peers.LeaderConn(true)
		if err == nil && bulkErr == nil && again == leader { // another replica leads
			attached, err := r.attach(ctx, leader, events, calls)
			if attached {
				tries = retry.Backoff{}
			}
			if ctx.Err() == nil {
				r.logger.Debug("not attached to the leader", "leader", leader, "reason", err)
			}
		}
		tries.WaitOr(ctx, changed)
	}
}

// Drain tells the leader that this replica is shutting down (protocol A3), and
// returns when it knows, or with the context's error. A replica that leads hands
// over first.
func (r *Relay) Drain(ctx context.Context) error {
	r.mu.Lock()
	r.draining = true
	if r.uplink != nil {
		r.uplink.drain()
	}
	r.mu.Unlock()
	select {
	case <-r.noted:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Attached returns the id of the leader to which this replica is attached, empty
// if it is to none.
func (r *Relay) Attached() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.uplink == nil || !r.uplink.complete {
		return ""
	}
	return r.uplink.leaderID
}

// tell tells the present leader something. It does not block.
func (r *Relay) tell(say func(*uplink)) {
	r.mu.Lock()
	u := r.uplink
	r.mu.Unlock()
	if u != nil {
		say(u)
	}
}

// attach holds one attachment until it ends, and says why it did. attached is
// false if there never was one.
func (r *Relay) attach(ctx context.Context, leader string, eventsConn, callsConn *grpc.ClientConn) (attached bool, err error) {
	u := newUplink(ctx, r, leader)
	defer u.cancel(nil)
	impatient := time.AfterFunc(attachTimeout, func() { u.cancel(fmt.Errorf("no answer in %s", attachTimeout)) })
	defer impatient.Stop()
	// From here on events are kept for this attachment: what happens before the
	// streams are counted may be told twice, but nothing is missed.
	r.setUplink(u)
	defer r.setUplink(nil)
	if err := u.open(eventsConn, callsConn); err != nil {
		return false, errors.Join(err, context.Cause(u.ctx))
	}
	if !impatient.Stop() {
		return false, context.Cause(u.ctx)
	}
	r.attachments.Add(1)
	r.logger.Info("attached to the leader", "leader", leader, "term", u.term)
	r.mu.Lock()
	u.complete = true
	if r.draining {
		u.drain()
	}
	r.mu.Unlock()
	return true, u.serve()
}

func (r *Relay) setUplink(u *uplink) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.uplink = u
}

// drainingNoted says that a leader knows.
func (r *Relay) drainingNoted() { r.noting.Do(func() { close(r.noted) }) }
