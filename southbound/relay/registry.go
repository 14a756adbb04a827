package relay

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/retry"
)

const (
	// reachInterval is how often a leader looks which replicas it reaches.
	reachInterval = 200 * time.Millisecond
	// stallTime: a leader that did not watch for so long stood still itself, and
	// what it did not hear meanwhile says nothing about the others.
	stallTime = time.Second
	// defaultReplicaGrace stands for replica_grace while the state has none, and
	// leastReplicaGrace is the shortest that is heeded.
	defaultReplicaGrace = 5 * time.Second
	leastReplicaGrace   = 3 * relayTick
	// maxLosing bounds the SessionLost proposals under way.
	maxLosing = 64
)

// registry is what a leader knows of the other replicas, and does about their
// sessions, during one leadership.
type registry struct {
	router *Router
	term   uint64
	logger hclog.Logger

	ctx  context.Context
	stop context.CancelFunc
	// lost ends the sessions that are over. A session is added under mu.
	lost *southbound.LostSessions
	// pause waits between two rounds of watch; tests make it take longer than it should.
	pause func(context.Context, time.Duration) bool
	// running are the goroutines of the registry.
	running sync.WaitGroup

	mu       sync.Mutex
	closed   bool
	replicas map[string]*replicaState
}

// replicaState is another replica.
type replicaState struct {
	attachment *attachment // nil: it is not attached
	// reachedAt is when it was heard of last; while it is attached the attachment
	// knows better.
	reachedAt time.Time
	// draining: it is shutting down, and its sessions are over when its relay ends.
	draining bool
	bootID   string
	// inState: the state may have sessions of it.
	inState bool
}

func newRegistry(ctx context.Context, r *Router, term uint64) *registry {
	c := &registry{
		router: r, term: term, logger: r.logger,
		replicas: map[string]*replicaState{}, pause: retry.Pause,
	}
	c.ctx, c.stop = context.WithCancel(ctx)
	c.lost = southbound.NewLostSessions(c.ctx, r.store, maxLosing, func(ctx context.Context, command *slimcppb.Command) (fsm.Result, error) {
		return r.proposer.ProposeAsLeader(ctx, term, command)
	})
	return c
}

// run follows the state until the context ends.
func (c *registry) run() {
	feed := c.router.store.Subscribe()
	defer feed.Close()
	c.running.Go(c.watch)
	for {
		changes, view, err := feed.Next(c.ctx)
		if err != nil {
			return
		}
		if changes.All {
			for node := range view.Nodes() {
				c.follow(node)
			}
			continue
		}
		for _, id := range changes.Nodes {
			if node, ok := view.Node(id); ok {
				c.follow(node)
			}
		}
	}
}

// close lets all replicas go.
func (c *registry) close() {
	c.stop()
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	for _, a := range c.attachments() {
		a.end(errNotLeading)
	}
	c.running.Wait()
	c.lost.Wait()
}

// follow looks after the sessions of a node that changed.
func (c *registry) follow(node *fsm.Node) {
	for _, session := range node.Sessions {
		name := session.Name
		if name.ReplicaID == c.router.proposer.ReplicaID() {
			if c.router.service.Denies(name) {
				c.lose(name, slimcppb.LossReason_LOSS_REASON_ENDED)
			}
			continue
		}
		c.mu.Lock()
		replica := c.replica(name.ReplicaID)
		if !replica.inState && replica.attachment == nil {
			// It was given up, and put this session into the log since.
			replica.reachedAt = time.Now()
		}
		replica.inState = true
		denied := replica.attachment != nil && replica.attachment.denies(name)
		reason := replica.reason(name)
		c.mu.Unlock()
		if denied {
			c.lose(name, reason)
		}
	}
}

// reason is why a session of a replica that is here ended.
func (r *replicaState) reason(session fsm.SessionName) slimcppb.LossReason {
	if r.draining && session.BootID == r.bootID {
		return slimcppb.LossReason_LOSS_REASON_DRAINING
	}
	return slimcppb.LossReason_LOSS_REASON_ENDED
}

// replica returns a replica. c.mu is held.
func (c *registry) replica(replicaID string) *replicaState {
	replica, ok := c.replicas[replicaID]
	if !ok {
		replica = &replicaState{reachedAt: time.Now(), inState: true}
		c.replicas[replicaID] = replica
	}
	return replica
}

func (c *registry) attachmentOf(replicaID string) *attachment {
	c.mu.Lock()
	defer c.mu.Unlock()
	if replica, ok := c.replicas[replicaID]; ok {
		return replica.attachment
	}
	return nil
}

func (c *registry) attachments() (attached []*attachment) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, replica := range c.replicas {
		if replica.attachment != nil {
			attached = append(attached, replica.attachment)
		}
	}
	return attached
}

// attached takes a replica's new attachment, and ends the sessions that it says
// are over (protocol S2).
func (c *registry) attached(a *attachment) {
	c.mu.Lock()
	replica := c.replica(a.replicaID)
	old := replica.attachment
	drained := replica.draining && replica.bootID != a.bootID
	oldBoot := replica.bootID
	replica.attachment, replica.reachedAt, replica.inState = a, time.Now(), true
	closed := c.closed
	c.mu.Unlock()
	if old != nil {
		old.end(errRelayReplaced)
	}
	if closed || a.ctx.Err() != nil {
		a.end(errNotLeading)
		return
	}
	c.logger.Info("a replica attached", "replica", a.replicaID, "live", len(a.live))
	for _, session := range c.sessionsOf(a.replicaID) {
		switch {
		case !a.denies(session):
		case drained && session.BootID == oldBoot:
			c.lose(session, slimcppb.LossReason_LOSS_REASON_DRAINING)
		default:
			c.lose(session, slimcppb.LossReason_LOSS_REASON_ENDED)
		}
	}
	c.mu.Lock()
	if replica.bootID != a.bootID {
		replica.bootID, replica.draining = a.bootID, false
	}
	c.mu.Unlock()
	c.router.replicaAttached(a.replicaID)
}

// detached notes that an attachment has ended.
func (c *registry) detached(a *attachment) {
	c.mu.Lock()
	defer c.mu.Unlock()
	replica, ok := c.replicas[a.replicaID]
	if !ok || replica.attachment != a {
		return
	}
	replica.attachment, replica.reachedAt = nil, a.heardAt()
	c.logger.Info("a replica detached", "replica", a.replicaID, "reason", context.Cause(a.ctx))
}

// draining notes that the sessions of a replica are over when its relay ends.
func (c *registry) draining(a *attachment) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if replica := c.replica(a.replicaID); replica.attachment == a {
		replica.draining = true
	}
}

// watch looks for replicas that are gone until the context ends.
func (c *registry) watch() {
	last := time.Now()
	for c.pause(c.ctx, reachInterval) {
		now := time.Now()
		if stood := now.Sub(last); stood > stallTime {
			c.forgive(stood)
		}
		last = now
		c.endUnreachable(now)
	}
}

// forgive counts no time during which this replica itself stood still.
func (c *registry) forgive(stood time.Duration) {
	c.logger.Warn("this process was paused", "for", stood)
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, replica := range c.replicas {
		if replica.attachment != nil {
			replica.attachment.hear()
		}
		replica.reachedAt = time.Now()
	}
}

// endUnreachable ends the sessions of replicas that are gone (protocol D2).
func (c *registry) endUnreachable(now time.Time) {
	grace := c.replicaGrace()
	c.mu.Lock()
	var silent []*attachment
	var gone []string
	drained := map[string]string{} // boot ids
	for id, replica := range c.replicas {
		switch {
		case replica.attachment != nil:
			if now.Sub(replica.attachment.heardAt()) >= grace {
				silent = append(silent, replica.attachment)
			}
		case replica.draining:
			// What it registers from now on is of its next boot.
			replica.draining = false
			drained[id] = replica.bootID
		case replica.inState && now.Sub(replica.reachedAt) >= grace:
			replica.inState = false
			gone = append(gone, id)
		}
	}
	c.mu.Unlock()
	for _, a := range silent {
		a.end(errRelaySilent)
	}
	for id, boot := range drained {
		c.giveUp(id, slimcppb.LossReason_LOSS_REASON_DRAINING, func(s fsm.SessionName) bool { return s.BootID == boot })
	}
	for _, id := range gone {
		c.giveUp(id, slimcppb.LossReason_LOSS_REASON_UNREACHABLE, func(fsm.SessionName) bool { return true })
	}
}

// replicaGrace is how long a replica may be silent. Less than a few ticks would
// tell nothing.
func (c *registry) replicaGrace() time.Duration {
	graces := c.router.store.View().Fleet().GetGraces()
	if graces == nil {
		return defaultReplicaGrace
	}
	return max(time.Duration(graces.GetReplicaMs())*time.Millisecond, leastReplicaGrace)
}

// giveUp ends the sessions of a replica that are over.
func (c *registry) giveUp(replicaID string, reason slimcppb.LossReason, over func(fsm.SessionName) bool) {
	count := 0
	for _, session := range c.sessionsOf(replicaID) {
		if over(session) {
			c.lose(session, reason)
			count++
		}
	}
	level := hclog.Warn
	if reason == slimcppb.LossReason_LOSS_REASON_DRAINING { // it stops in order
		level = hclog.Info
	}
	if count > 0 {
		c.logger.Log(level, "the sessions of a replica are given up", "replica", replicaID, "reason", reason, "sessions", count)
	}
}

// sessionsOf returns the sessions of a replica in the state.
func (c *registry) sessionsOf(replicaID string) []fsm.SessionName {
	var sessions []fsm.SessionName
	for node := range c.router.store.View().Nodes() {
		for _, session := range node.Sessions {
			if session.Name.ReplicaID == replicaID {
				sessions = append(sessions, session.Name)
			}
		}
	}
	return sessions
}

// lose ends a session in the state, and does not give up before the leadership
// ends. It does not block.
func (c *registry) lose(session fsm.SessionName, reason slimcppb.LossReason) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closed {
		c.lost.Add(session, reason)
	}
}
