package routewait

import (
	"bytes"
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
)

// A discovery request names no instance, so it takes the route of any id under its name. A channel may have the name
// of an agent, and its routes outlast it by some round trips to the leader.
//
// Say that Berlin broadcasts to north in Paris and south in Rome, in a channel that is named north. It closes the
// channel, and calls north at once. The hub would send every second such request to Rome. So it waits until the
// channel's routes are gone.

// maxClosing bounds the ended names of one service for which a request waits. The latest ones count.
const maxClosing = 8

// noteClose takes the message by which a moderator closes a channel. It passes once for each link.
func (s *Stage) noteClose(c *conn, h *handshake) {
	if !s.isOn() || !c.hasRoom(maxRecordsBytes) {
		return
	}
	if q := s.askAboutEnd(h.source, h.destination); q != nil {
		q.chargeTo(c)
	}
}

// askAboutEnd has the requests to a service wait until the routes of one of its names are gone. That name is a channel
// which the application has closed, or the application itself. It returns nil if it has opened no query.
func (s *Stage) askAboutEnd(application, ended fsm.Name) *query {
	service, encoded := s.hashOfService(ended), encode(ended)
	isSame := func(q *query) bool { return bytes.Equal(q.wire.GetChannel(), encoded) }
	if slices.ContainsFunc(s.closing[service], isSame) || len(s.queries) >= maxQueries/2 {
		return nil
	}
	if open := s.closing[service]; len(open) == maxClosing {
		s.forgetClosing(open[0])
	}
	q := s.ask(application, encoded)
	q.wire.IsClosed, q.service = true, service
	s.closing[service] = append(s.closing[service], q)
	return q
}

// forgetClosing lets new requests pass a query. It does nothing for one of another kind.
func (s *Stage) forgetClosing(q *query) {
	s.closing[q.service] = slices.DeleteFunc(s.closing[q.service], func(other *query) bool { return other == q })
	if len(s.closing[q.service]) == 0 {
		delete(s.closing, q.service)
	}
}

// closingAhead returns the queries about the ended names whose routes a request could take. The caller must not keep
// the slice.
func (s *Stage) closingAhead(destination fsm.Name) []*query {
	if destination.ID != fsm.NoInstance {
		return nil
	}
	return s.closing[s.hashOfService(destination)]
}

func (s *Stage) hashOfService(name fsm.Name) uint64 {
	name.ID = fsm.NoInstance
	return s.hash(name)
}
