package southbound

import (
	"maps"
	"time"

	"golang.org/x/sync/errgroup"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/southbound/push"
	"github.com/slim-cp/slim-cp/southbound/retry"
)

// Say that cp-1 and cp-2 die, and node a, which dials b, comes to cp-3. Its first command gives it
// the link and its routes again. But b has lost its routes with the old connection, and no leader
// sets them, so no reply reaches a. Therefore b's replica sets them (protocol C3).

const (
	// leaderlessAfter leaves the work to the next leader if an election takes its usual time.
	leaderlessAfter = 2 * time.Second
	// leaderlessAtOnce bounds the nodes whose lists are read together.
	leaderlessAtOnce = 16
)

// routeWithoutLeader looks after the accepting ends of links whenever no leader does, until Close.
func (s *Service) routeWithoutLeader() {
	for retry.Pause(s.background, time.Second) {
		if !s.leaderless() {
			continue
		}
		var nodes errgroup.Group
		nodes.SetLimit(leaderlessAtOnce)
		for _, call := range s.uncalled() {
			nodes.Go(func() error { s.routeAccepted(call); return nil })
		}
		_ = nodes.Wait() // None fails.
	}
}

func (s *Service) leaderless() bool {
	known, since := s.proposer.LeaderKnown()
	return !known && time.Since(since) >= leaderlessAfter
}

// uncalled returns an empty call for each node that may have a link of which no leader knows. It has
// the term of the last leader, so the fence refuses it once a newer one may have read the node's lists.
func (s *Service) uncalled() (calls []Call) {
	s.mu.Lock()
	defer s.mu.Unlock()
	term := max(s.leaderTerm, s.store.View().LeaderTerm())
	for session, st := range s.sessions {
		if !st.called.Load() {
			calls = append(calls, Call{NodeID: st.registration.nodeID, Session: session, Term: term, Timeout: SilentAfter})
		}
	}
	return calls
}

// routeAccepted gives a node its routes over the links that it has accepted and has no route over.
// It reads the lists first: a route that is set twice can never be deleted (E4), and of two
// connections with one id the old one would get the routes (E8).
func (s *Service) routeAccepted(call Call) {
	view, bare := s.store.View(), map[string]bool{}
	for link := range view.LinksOf(call.NodeID) {
		if link.DestNode == call.NodeID && link.UsedBy(call.NodeID) {
			bare[link.ID] = true
		}
	}
	if len(bare) == 0 {
		return
	}
	listConnections, listRoutes := call, call
	listConnections.ListConnections, listRoutes.ListRoutes = true, true
	listConnections.Brief, listRoutes.Brief = true, true
	connections := map[string]int{}
	for _, connection := range s.callWithoutLeader(listConnections).Connections {
		connections[connection.GetLinkId()]++
	}
	maps.DeleteFunc(bare, func(id string, _ bool) bool { return connections[id] != 1 })
	if len(bare) == 0 {
		return
	}
	list := s.callWithoutLeader(listRoutes)
	for _, route := range list.Routes {
		for _, over := range route.GetConnections() {
			delete(bare, over.GetLinkId())
		}
	}
	if list.Err != nil || len(bare) == 0 {
		return
	}
	if routes := push.RoutesOver(view, call.NodeID, bare, push.MaxBytes); len(routes) > 0 {
		call.Command = &controllerpb.ConfigurationCommand{RoutesToSet: routes}
		answer := s.callWithoutLeader(call)
		s.logger.Info("no leader is known: setting a node's routes over the links that it accepts",
			"node", call.NodeID, "links", len(bare), "routes", len(routes), "error", answer.Err)
	}
}

// callWithoutLeader waits for the answer to a call. It sends nothing once a leader is known.
func (s *Service) callWithoutLeader(call Call) Answer {
	if !s.leaderless() {
		return Answer{Err: ErrStaleTerm}
	}
	answers := make(chan Answer, 1)
	s.Call(call, func(answer Answer) { answers <- answer })
	return <-answers // The call's timeout or the end of its stream bounds this.
}
