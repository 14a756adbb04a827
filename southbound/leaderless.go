package southbound

import (
	"maps"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/slim-cp/slim-cp/internal/sleep"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// This file sets routes while there is no leader (protocol C3). Say that replicas cp-1 and cp-2 die,
// and node a, which dials node b, reconnects to cp-3. The first command from cp-3 restores a's link and
// its routes. But b has lost its routes with the old connection, and no leader sets them, so no reply
// reaches a. Therefore b's replica sets them.

const (
	// leaderlessAfter is how long a replica is without a leader before it sets routes itself. An
	// election of usual length leaves that work to the next leader.
	leaderlessAfter = 2 * time.Second
	// maxLeaderlessNodes bounds the nodes whose lists are read concurrently while there is no leader.
	maxLeaderlessNodes = 16
)

// routeWithoutLeader sets the routes at the accepting ends of links whenever no leader is known. It
// runs until Close.
func (s *Service) routeWithoutLeader() {
	for sleep.For(s.background, sleep.Aligned(time.Second)) {
		if !s.isLeaderless() {
			continue
		}
		var nodes errgroup.Group
		nodes.SetLimit(maxLeaderlessNodes)
		for _, call := range s.callsForUncheckedNodes() {
			nodes.Go(func() error { s.routeAcceptedLinks(call); return nil })
		}
		_ = nodes.Wait() // No goroutine returns an error.
	}
}

func (s *Service) isLeaderless() bool {
	known, since := s.proposer.LeaderKnown()
	return !known && time.Since(since) >= leaderlessAfter
}

// callsForUncheckedNodes returns a Call template for each node that may have a link which no leader has
// seen: the node has got no request since it registered or accepted a link. The calls carry the last
// leader's term, so they are refused once a newer leader may have read the node's lists.
func (s *Service) callsForUncheckedNodes() (calls []Call) {
	s.mu.Lock()
	defer s.mu.Unlock()
	term := max(s.leaderTerm, s.store.View().LeaderTerm())
	for session, st := range s.callableSessions {
		if !st.calledSinceNewLink.Load() {
			calls = append(calls, Call{NodeID: st.registration.nodeID, Session: session, Term: term, Timeout: SilentAfter})
		}
	}
	return calls
}

// routeAcceptedLinks sets a node's routes over each link that it has accepted and that has no route
// yet. It first reads the node's connections and routes, because a route that is set twice can never be
// deleted (E4), and if two connections have the same link id, the old one would get the routes (E8).
func (s *Service) routeAcceptedLinks(call Call) {
	view, unrouted := s.store.View(), map[string]bool{}
	for link := range view.LinksOf(call.NodeID) {
		if link.DestNode == call.NodeID && link.UsedBy(call.NodeID) {
			unrouted[link.ID] = true
		}
	}
	if len(unrouted) == 0 {
		return
	}
	listConnections, listRoutes := call, call
	listConnections.ListConnections, listRoutes.ListRoutes = true, true
	listConnections.Brief, listRoutes.Brief = true, true
	connections := map[string]int{}
	for _, connection := range s.callWithoutLeader(listConnections).Connections {
		connections[connection.GetLinkId()]++
	}
	maps.DeleteFunc(unrouted, func(id string, _ bool) bool { return connections[id] != 1 })
	if len(unrouted) == 0 {
		return
	}
	list := s.callWithoutLeader(listRoutes)
	for _, route := range list.Routes {
		for _, over := range route.GetConnections() {
			delete(unrouted, over.GetLinkId())
		}
	}
	if list.Err != nil || len(unrouted) == 0 {
		return
	}
	if routes := push.RoutesOver(view, call.NodeID, unrouted, push.MaxBytes); len(routes) > 0 {
		call.Command = &controllerpb.ConfigurationCommand{RoutesToSet: routes}
		answer := s.callWithoutLeader(call)
		s.logger.Info("no leader is known: setting a node's routes over the links that it accepts",
			"node", call.NodeID, "links", len(unrouted), "routes", len(routes), "error", answer.Err)
	}
}

// callWithoutLeader sends a request to a node on this replica's own behalf, and waits for the answer.
// It sends nothing once a leader is known.
func (s *Service) callWithoutLeader(call Call) Answer {
	if !s.isLeaderless() {
		return Answer{Err: ErrStaleTerm}
	}
	answers := make(chan Answer, 1)
	s.Call(call, func(answer Answer) { answers <- answer })
	return <-answers // This returns at the latest when the call times out or its stream ends.
}
