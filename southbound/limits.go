package southbound

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/network/budget"
	"github.com/slim-cp/slim-cp/internal/telemetry/metrics"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Limits bounds the load that nodes may put on this replica; zero means no limit. Fleet-wide limits are
// in the state. A limit delays a node, but never refuses it (protocol A7).
type Limits struct {
	SessionsPerReplica     int
	SessionsPerHost        int
	RegistrationsPerSecond int // per host
	ConnectionDetails      int // per node
}

// These are the names of the limits in the configuration, the log and the metrics.
const (
	limitReplicaSessions = "sessions_per_replica"
	limitHostSessions    = "sessions_per_host"
	limitRegistrations   = "registrations_per_second"
	limitDetails         = "connection_details"
)

const (
	// maxUnregisteredPerHost bounds one host's streams that have not registered, so that they cannot
	// block the registrations of all others.
	maxUnregisteredPerHost = maxUnregistered / 4
	// capacityPollInterval is how often a node that waits for a fleet limit checks for capacity. Jitter
	// makes a registration's wait up to twice as long.
	capacityPollInterval = time.Second
	// maxCapacityBackoff bounds the wait before checking for capacity, for a node whose names are
	// dropped again and again because of a fleet limit.
	maxCapacityBackoff = 30 * time.Second
	// capacityBackoffReset is how long a node must have no name dropped by a fleet limit for its
	// back-off to start over.
	capacityBackoffReset = 10 * time.Second
	// maxWaitingPerGroup bounds the nodes of a group that wait for a fleet limit. The streams of
	// further nodes end after one capacityPollInterval.
	maxWaitingPerGroup = 1000
	// replicaFullTimeout is how long a node waits at a replica that has reached its limit of sessions.
	// Its stream is then ended, because another replica may have capacity.
	replicaFullTimeout = 10 * time.Second
	// thisReplica is the key under which the replica's sessions are counted in their budget.Quota,
	// which has no other key.
	thisReplica = "replica"
)

// errRetryAfterLimit ends the stream of a node that waited for a limit. The node reconnects at once.
var errRetryAfterLimit = errors.New("a limit delayed the registration, register again")

// limiter enforces Limits.
type limiter struct {
	sessions, hostSessions, hostUnregistered, waitingPerGroup *budget.Quota
	registrations                                             *budget.Rate
	maxConnectionDetails                                      int
	limitHits                                                 *prometheus.CounterVec
}

func newLimiter(limits Limits) limiter {
	return limiter{
		sessions:             budget.NewQuota(limits.SessionsPerReplica),
		hostSessions:         budget.NewQuota(limits.SessionsPerHost),
		hostUnregistered:     budget.NewQuota(maxUnregisteredPerHost),
		waitingPerGroup:      budget.NewQuota(maxWaitingPerGroup),
		registrations:        budget.NewRate(limits.RegistrationsPerSecond),
		maxConnectionDetails: limits.ConnectionDetails,
		limitHits: metrics.NewCounterVec("southbound", "limited_total",
			"Streams that a limit delayed, and names and connection details that it kept out.", "limit",
			limitReplicaSessions, limitHostSessions, limitRegistrations, limitDetails,
			string(fsm.LimitGroups), string(fsm.LimitSessionsPerGroup), string(fsm.LimitSessionsPerNode),
			string(fsm.LimitNamesPerNode), string(fsm.LimitNamesPerGroup), string(fsm.LimitMemory)),
	}
}

// Full reports whether this replica has as many streams as it may have sessions.
func (s *Service) Full() bool { return s.limits.sessions.Full(thisReplica) }

// recordLimitHit counts and logs that a limit was reached.
func (st *stream) recordLimitHit(limit string, count int, effect string) {
	st.service.limits.limitHits.WithLabelValues(limit).Add(float64(count))
	st.log.Warn("limit reached: "+effect, "limit", limit, "address", st.host())
}

// awaitPermits delays the response headers while the host or the replica is over a limit. The host's
// limits come first, so a waiting host takes no permit from others. A draining replica lets all streams
// through: it must answer them before it stops.
//
// The caller calls answered when the registration is answered, and ended when the stream ends, each
// once. If full is true, the replica has no capacity, and the caller must end the stream.
func (st *stream) awaitPermits() (answered, ended func(), full bool) {
	limits, host := st.service.limits, budget.Host(st.ctx)
	ctx, cancel := st.contextUntilDrain()
	defer cancel()
	acquire := func(ctx context.Context, quota *budget.Quota, owner, limit string) (func(), bool) {
		release, ok := quota.TryAcquire(owner)
		if !ok {
			st.reportLimitWait(limit)
			return quota.Acquire(ctx, owner)
		}
		return release, true
	}
	ofHost, _ := acquire(ctx, limits.hostSessions, host, limitHostSessions)
	answered, _ = limits.hostUnregistered.Acquire(ctx, host)
	limits.registrations.Wait(ctx, host, func() { st.recordLimitHit(limitRegistrations, 1, "a node waits") })
	briefly, stop := context.WithTimeout(ctx, replicaFullTimeout)
	defer stop()
	ofReplica, ok := acquire(briefly, limits.sessions, thisReplica, limitReplicaSessions)
	st.releaseSessionPermit = sync.OnceFunc(ofReplica)
	return answered, func() { st.releaseSessionPermit(); ofHost() }, !ok && ctx.Err() == nil
}

// contextUntilDrain returns a context that ends with the stream, or when the replica drains.
func (st *stream) contextUntilDrain() (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(st.ctx)
	stop := context.AfterFunc(st.service.draining, cancel)
	return ctx, func() { stop(); cancel() }
}

// limitConnectionDetails drops the connection details of a registration that are over the limit.
func (st *stream) limitConnectionDetails() {
	command, limit := st.registration.command, st.service.limits.maxConnectionDetails
	if over := len(command.GetDetails()) - limit; limit > 0 && over > 0 {
		// Keep a detail with an external endpoint, since links need one.
		if at := slices.IndexFunc(command.GetDetails(), func(d *slimcppb.ConnectionDetail) bool { return d.GetExternalEndpoint() != "" }); at >= limit {
			command.Details[limit-1] = command.Details[at]
		}
		command.Details = command.Details[:limit]
		st.recordLimitHit(limitDetails, over, "connection details are ignored")
	}
}

// blockingFleetLimit returns the limit that keeps the node from registering (on groups, or on the
// sessions of a node or a group), or "" if there is none.
func (st *stream) blockingFleetLimit() fsm.Limit {
	node := st.registration.credentials
	return st.service.store.View().RegistrationLimit(node.Group, node.Node)
}

// nextBatch returns the next proposal, or nil. It drops the names that are over a fleet limit, since
// Apply would refuse them after every replica has written them to its disk.
func (p *sessionProposer) nextBatch() *batch {
	for {
		next, view := p.pending.takeBatch(p.isRedundantAnnouncement), p.service.store.View()
		node, ok := view.Node(p.registration.nodeID)
		if next == nil || !ok {
			return next
		}
		p.flagRepeatedAnnouncements(view, next)
		capacity, limit := view.NameCapacity(node, len(next.changes))
		if limit == "" {
			return next
		}
		kept, keptNames := next.changes[:0], next.names[:0]
		for i, change := range next.changes {
			switch announced := view.Announces(node.ID, next.names[i]); {
			case change.GetWithdraw() && announced:
				capacity++
			case change.GetWithdraw() || announced:
			case capacity == 0:
				continue
			default:
				capacity--
			}
			kept, keptNames = append(kept, change), append(keptNames, next.names[i])
		}
		if over := len(next.changes) - len(kept); over > 0 {
			p.recordLimitHit(string(limit), over, "names get no routes")
			p.onNamesOverLimit()
		}
		if next.changes, next.names = kept, keptNames; len(kept) > 0 {
			return next
		}
	}
}

// onNamesOverLimit starts polling for capacity after names were dropped because of a fleet limit. It
// backs off, because churn in a full fleet frees and uses up capacity all the time, and every node
// would have its route list read each second.
func (p *sessionProposer) onNamesOverLimit() {
	if time.Since(p.overLimitAt) > capacityBackoffReset {
		p.capacityBackoff = capacityPollInterval
	}
	p.overLimitAt = time.Now()
	if !p.namesOverLimit.Swap(true) {
		time.AfterFunc(p.capacityBackoff, p.recoverNamesOnCapacity)
		p.capacityBackoff = min(2*p.capacityBackoff, maxCapacityBackoff)
	}
}

// recoverNamesOnCapacity polls until the node may announce another name, and then has the leader read
// its route list. That recovers the names that were dropped for a limit: only this replica knows of
// them, and the node does not repeat them (protocol A12).
func (p *sessionProposer) recoverNamesOnCapacity() {
	if p.ctx.Err() != nil {
		return
	}
	view := p.service.store.View()
	if node, ok := view.Node(p.registration.nodeID); ok {
		if capacity, _ := view.NameCapacity(node, 1); capacity > 0 {
			p.namesOverLimit.Store(false)
			p.burst.requireRouteListCheck() // A leader that connects later sees this in Session.Burst.
			p.reportBurst()
			return
		}
	}
	time.AfterFunc(capacityPollInterval, p.recoverNamesOnCapacity)
}
