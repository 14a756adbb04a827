package southbound

import (
	"errors"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/auth"
	"github.com/slim-cp/slim-cp/internal/telemetry/metrics"
)

// refusalReasons maps errors to the reason labels of refused registrations, for the metrics. The first
// match counts; the last entry is the default.
var refusalReasons = [...]struct {
	name string
	errs []error
}{
	{"login", []error{errLogin}},
	{"no_token", []error{auth.ErrNoToken, errNoGroup}},
	{"no_secret", []error{auth.ErrNoSecret, fsm.ErrNoSecret, auth.ErrShortSecret}},
	{"bad_token", []error{auth.ErrMalformed, auth.ErrBadMAC, auth.ErrIdentity}},
	{"expired_token", []error{auth.ErrExpired}},
	{"future_token", []error{auth.ErrNotYetValid}},
	{"replayed_token", []error{fsm.ErrReplayed}},
	{"evicted", []error{fsm.ErrEvicted}},
	{"malformed", []error{errFirstMessage, fsm.ErrBadID, fsm.ErrInvalid}},
	{"other", nil},
}

// refusalReasonIndex returns the index in refusalReasons that matches an error.
func refusalReasonIndex(reason error) int {
	for i, row := range refusalReasons {
		if slices.ContainsFunc(row.errs, func(err error) bool { return errors.Is(reason, err) }) {
			return i
		}
	}
	return len(refusalReasons) - 1
}

// malformedKinds lists the kinds of input that countMalformed accepts.
var malformedKinds = [...]string{"claim", "message", "name", "registration"}

// Collectors returns the metrics of the streams of this replica.
func (s *Service) Collectors() []prometheus.Collector {
	const subsystem = "southbound"
	c := &s.stats
	list := []prometheus.Collector{
		s.limits.limitHits,
		metrics.Gauge(subsystem, "streams", "Streams of nodes that are open on this replica, registered or not.", nil, func() int { return s.Stats().Streams }),
		metrics.Gauge(subsystem, "sessions", "Sessions of nodes on this replica that can be called.", nil, s.SessionCount),
		metrics.Gauge(subsystem, "quarantined_streams", "Streams that wait for a leader to decide about their registration.", nil, s.quarantine.size),
		metrics.Gauge(subsystem, "unregistered_streams", "Streams without an answer to their registration.", nil, s.unregistered.size),
		metrics.Gauge(subsystem, "ended_sessions_waiting", "Ends of sessions that are not in the log yet.", nil, s.lostSessions.Len),
		metrics.Counter(subsystem, "registrations_total", "Registrations in the log.", nil, c.registrations.Load),
		metrics.Counter(subsystem, "provisional_registrations_total", "Registrations that were answered before they were in the log.", nil, c.provisional.Load),
		metrics.Counter(subsystem, "delayed_streams_total", "Streams whose headers waited because many others were not answered.", nil, c.delayedHeaders.Load),
		metrics.Counter(subsystem, "replaced_sessions_total", "Sessions that were registered again for a stream that lived on.", nil, c.sessionsReplaced.Load),
		metrics.Counter(subsystem, "announcements_total", "Names proposed, withdrawals included.", nil, c.announcements.Load),
		metrics.Counter(subsystem, "claims_total", "Claims of links proposed.", nil, c.claims.Load),
		metrics.Counter(subsystem, "early_withdrawals_total", "Withdrawals that were dropped, since the node had no answer yet.", nil, c.earlyWithdrawals.Load),
		metrics.Counter(subsystem, "slowed_nodes_total", "Times that a node whose names come and go had to wait.", nil, c.flapDelays.Load),
		metrics.Counter(subsystem, "backpressure_total", "Times that reading a stream paused until its names were proposed.", nil, c.backpressure.Load),
		metrics.Counter(subsystem, "calls_total", "Requests sent to nodes.", nil, c.calls.Load),
		metrics.Counter(subsystem, "failed_calls_total", "Requests that could not be sent to a node.", nil, c.callsFailed.Load),
		metrics.Counter(subsystem, "timed_out_calls_total", "Requests that a node did not answer in time.", nil, c.callsTimedOut.Load),
		metrics.Counter(subsystem, "unmatched_answers_total", "Answers of nodes that nobody waited for.", nil, c.unmatchedAnswers.Load),
		metrics.Counter(subsystem, "ignored_messages_total", "Messages of nodes of a kind that is not served.", nil, c.ignoredMessages.Load),
	}
	for i, reason := range refusalReasons {
		list = append(list, metrics.Counter(subsystem, "refusals_total", "Registrations that were refused, each retry included.",
			metrics.Labels{"reason": reason.name}, c.refusals[i].Load))
	}
	for i, kind := range malformedKinds {
		list = append(list, metrics.Counter(subsystem, "malformed_total", "Malformed entries and messages that were skipped.",
			metrics.Labels{"kind": kind}, c.malformed[i].Load))
	}
	return list
}
