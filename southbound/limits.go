package southbound

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/slim-cp/slim-cp/budget"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/metrics"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Limits bound what nodes may cost this replica; zero is no limit. Those of the fleet are
// in the state. No limit refuses a node (protocol A7).
type Limits struct {
	SessionsPerReplica     int
	SessionsPerHost        int
	RegistrationsPerSecond int // of one host
	ConnectionDetails      int // of one node
}

// The limits as the configuration, the log and the metrics name them.
const (
	limitReplicaSessions = "sessions_per_replica"
	limitHostSessions    = "sessions_per_host"
	limitRegistrations   = "registrations_per_second"
	limitDetails         = "connection_details"
)

const (
	// maxUnregisteredPerHost keeps a host whose streams say nothing from holding up the
	// registrations of all others.
	maxUnregisteredPerHost = maxUnregistered / 4
	// roomInterval is how often a node that waits for room in the state checks again. It
	// draws between one and two of it.
	roomInterval = time.Second
	// maxRoomDelay bounds the back-off of a node whose names are kept out again and again.
	maxRoomDelay = 30 * time.Second
	// roomResetAfter is the time without such a name after which the back-off starts anew.
	roomResetAfter = 10 * time.Second
	// maxWaitingPerGroup nodes wait so. The streams of further ones end after one interval.
	maxWaitingPerGroup = 1000
	// fullTimeout is how long a node waits for a replica that is full. Then it is sent
	// away, because another replica may have room.
	fullTimeout = 10 * time.Second
	// thisReplica owns the quota of sessions.
	thisReplica = "replica"
)

// errRoom ends the stream of a node that waited for a limit. The node comes back at once.
var errRoom = errors.New("a limit delayed the registration, register again")

// limiter enforces Limits.
type limiter struct {
	sessions, hostSessions, hostUnregistered, waiting *budget.Quota
	registrations                                     *budget.Rate
	details                                           int
	exceeded                                          *prometheus.CounterVec
}

func newLimiter(limits Limits) limiter {
	return limiter{
		sessions:         budget.NewQuota(limits.SessionsPerReplica),
		hostSessions:     budget.NewQuota(limits.SessionsPerHost),
		hostUnregistered: budget.NewQuota(maxUnregisteredPerHost),
		waiting:          budget.NewQuota(maxWaitingPerGroup),
		registrations:    budget.NewRate(limits.RegistrationsPerSecond),
		details:          limits.ConnectionDetails,
		exceeded: metrics.NewCounterVec("southbound", "limited_total",
			"Streams that a limit delayed, and names and connection details that it kept out.", "limit",
			limitReplicaSessions, limitHostSessions, limitRegistrations, limitDetails,
			string(fsm.LimitGroups), string(fsm.LimitSessionsPerGroup), string(fsm.LimitSessionsPerNode),
			string(fsm.LimitNamesPerNode), string(fsm.LimitNamesPerGroup), string(fsm.LimitMemory)),
	}
}

// Full reports whether this replica has as many streams as it may have sessions.
func (s *Service) Full() bool { return s.limits.sessions.Full(thisReplica) }

// limited counts and logs what a limit did.
func (st *stream) limited(limit string, count int, effect string) {
	st.service.limits.exceeded.WithLabelValues(limit).Add(float64(count))
	st.log.Warn("limit reached: "+effect, "limit", limit, "address", st.host())
}

// awaitTurn holds back the headers while the host or the replica is over a limit. The
// limits of the host come first, so a host that waits takes nothing from others. A replica
// that drains lets all through: it must answer them before it goes.
//
// The stream calls answered when it has its answer and ended at its end, each once. If
// the replica stays full, it has to send the node away.
func (st *stream) awaitTurn() (answered, ended func(), full bool) {
	limits, host := st.service.limits, budget.Host(st.ctx)
	ctx, cancel := st.untilDrain()
	defer cancel()
	acquire := func(ctx context.Context, quota *budget.Quota, owner, limit string) (func(), bool) {
		release, ok := quota.TryAcquire(owner)
		if !ok {
			st.waitsFor(limit)
			return quota.Acquire(ctx, owner)
		}
		return release, true
	}
	ofHost, _ := acquire(ctx, limits.hostSessions, host, limitHostSessions)
	answered, _ = limits.hostUnregistered.Acquire(ctx, host)
	limits.registrations.Wait(ctx, host, func() { st.limited(limitRegistrations, 1, "a node waits") })
	briefly, stop := context.WithTimeout(ctx, fullTimeout)
	defer stop()
	ofReplica, ok := acquire(briefly, limits.sessions, thisReplica, limitReplicaSessions)
	st.releaseSession = sync.OnceFunc(ofReplica)
	return answered, func() { st.releaseSession(); ofHost() }, !ok && ctx.Err() == nil
}

// sendAway ends the stream of a node that has been answered, so that it registers again.
func (st *stream) sendAway() error {
	st.flush()
	return errRoom
}

// untilDrain returns a context that ends with the stream, or when the replica drains.
func (st *stream) untilDrain() (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(st.ctx)
	stop := context.AfterFunc(st.service.draining, cancel)
	return ctx, func() { stop(); cancel() }
}

// limitDetails drops the connection details of a registration that are over the limit.
func (st *stream) limitDetails() {
	command, most := st.registration.command, st.service.limits.details
	if over := len(command.GetDetails()) - most; most > 0 && over > 0 {
		// Links need an external endpoint.
		if at := slices.IndexFunc(command.GetDetails(), func(d *slimcppb.ConnectionDetail) bool { return d.GetExternalEndpoint() != "" }); at >= most {
			command.Details[most-1] = command.Details[at]
		}
		command.Details = command.Details[:most]
		st.limited(limitDetails, over, "connection details are ignored")
	}
}

// registrationLimit returns the limit of the fleet that the node has to wait for, "" if none.
func (st *stream) registrationLimit() fsm.Limit {
	node := st.registration.credentials
	return st.service.store.View().RegistrationLimit(node.Group, node.Node)
}

// awaitRoom keeps a node for which the state has no room. It named its group only after it
// had the headers, so it must be answered. When there is room its stream ends, and it
// registers again. Meanwhile it holds nothing that other groups need.
func (st *stream) awaitRoom() error {
	if limit := st.registrationLimit(); limit != "" {
		st.waitsFor(string(limit))
	}
	st.releaseSession()
	budget.Registered(st.rpc.Context())
	release, mayWait := st.service.limits.waiting.TryAcquire(st.registration.credentials.Group + "/")
	defer release()
	st.answerAndDiscard()
	for {
		select {
		case <-time.After(roomInterval + rand.N(roomInterval)):
		case <-st.service.draining.Done():
			return st.drain()
		case <-st.ctx.Done():
			return context.Cause(st.ctx)
		}
		if !mayWait || st.registrationLimit() == "" {
			return st.sendAway()
		}
	}
}

// takeBatch returns the next proposal, without the names that Apply would keep out: they
// would cost every replica a write.
func (p *proposals) takeBatch() *batch {
	for {
		next, view := p.pending.take(p.announces), p.service.store.View()
		node, ok := view.Node(p.registration.nodeID)
		if next == nil || !ok {
			return next
		}
		p.markSecondAnnouncements(view, next)
		room, limit := view.NameRoom(node, len(next.changes))
		if limit == "" {
			return next
		}
		kept := next.changes[:0]
		for i, change := range next.changes {
			switch announced := view.Announces(node.ID, next.names[i]); {
			case change.GetWithdraw() && announced:
				room++
			case change.GetWithdraw() || announced:
			case room == 0:
				continue
			default:
				room--
			}
			kept = append(kept, change)
		}
		if over := len(next.changes) - len(kept); over > 0 {
			p.limited(string(limit), over, "names get no routes")
			p.noteKeptOut()
		}
		if next.changes = kept; len(kept) > 0 {
			return next
		}
	}
}

// noteKeptOut begins to look for room. It backs off, because churn in a full fleet makes room and keeps
// names out all the time, and every node would have its list read each second.
func (p *proposals) noteKeptOut() {
	if time.Since(p.keptOutAt) > roomResetAfter {
		p.roomDelay = roomInterval
	}
	p.keptOutAt = time.Now()
	if !p.keptOut.Swap(true) {
		time.AfterFunc(p.roomDelay, p.tellWhenRoom)
		p.roomDelay = min(2*p.roomDelay, maxRoomDelay)
	}
}

// tellWhenRoom has the leader read the node's list as soon as there is room for a name. Only this
// replica knows that it has dropped some, and the node does not repeat them (protocol A12).
func (p *proposals) tellWhenRoom() {
	if p.ctx.Err() != nil {
		return
	}
	view := p.service.store.View()
	if node, ok := view.Node(p.registration.nodeID); ok {
		if room, _ := view.NameRoom(node, 1); room > 0 {
			p.keptOut.Store(false)
			p.burst.mark() // A leader that is not attached now learns it from the session.
			p.tellBurst()
			return
		}
	}
	time.AfterFunc(roomInterval, p.tellWhenRoom)
}
