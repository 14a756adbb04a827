package routewait

import (
	"bytes"
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
)

// A discovery request names no instance, so it may take the route of any instance id under its name. A
// channel may have the same name as an application, and the channel's routes outlast it by some round
// trips to the leader.
//
// Say that Berlin broadcasts to the applications north in Paris and south in Rome, in a channel that is
// also named north. It closes the channel, and calls north at once. The hub would send every second
// such request to Rome, over the channel's old route. So the request waits until the channel's routes
// are gone.

// maxRemovalQueries bounds, per service, the closed channels and ended instances whose routes must be
// deleted before a request to that service passes. Beyond it, the oldest is ignored.
const maxRemovalQueries = 8

// onChannelClose handles the message by which a moderator closes a channel: it delays requests to the
// channel's name until its routes are gone. It is called once for each link that the message passes.
func (s *Delayer) onChannelClose(c *conn, h *handshake) {
	if !s.isActive() || !c.hasCapacity(maxOverheadPerMessage) {
		return
	}
	if q := s.openRemovalQuery(h.source, h.destination); q != nil {
		q.chargeTo(c)
	}
}

// openRemovalQuery asks the leader to confirm that the routes of the name ended are gone, and delays
// requests to that service until then. ended is a channel that the application has closed, or the
// application's own name. It returns nil if the query is already open, or too many are.
func (s *Delayer) openRemovalQuery(application, ended fsm.Name) *query {
	service, encoded := s.hashOfService(ended), encodeName(ended)
	isSame := func(q *query) bool { return bytes.Equal(q.encoded.GetChannel(), encoded) }
	if slices.ContainsFunc(s.removalQueries[service], isSame) || len(s.queries) >= maxQueries/2 {
		return nil
	}
	if open := s.removalQueries[service]; len(open) == maxRemovalQueries {
		s.forgetRemovalQuery(open[0])
	}
	q := s.openQuery(application, encoded)
	q.encoded.IsClosed, q.serviceHash = true, service
	s.removalQueries[service] = append(s.removalQueries[service], q)
	return q
}

// forgetRemovalQuery stops new requests from waiting for q, a query whether an ended name's routes are
// gone. It does nothing for any other query.
func (s *Delayer) forgetRemovalQuery(q *query) {
	s.removalQueries[q.serviceHash] = slices.DeleteFunc(s.removalQueries[q.serviceHash], func(other *query) bool { return other == q })
	if len(s.removalQueries[q.serviceHash]) == 0 {
		delete(s.removalQueries, q.serviceHash)
	}
}

// removalQueriesFor returns the open queries about closed channels and ended instances whose old routes
// a request to destination could take. The caller must not keep the slice.
func (s *Delayer) removalQueriesFor(destination fsm.Name) []*query {
	if destination.ID != fsm.NoInstance {
		return nil
	}
	return s.removalQueries[s.hashOfService(destination)]
}

func (s *Delayer) hashOfService(name fsm.Name) uint64 {
	name.ID = fsm.NoInstance
	return s.hash(name)
}
