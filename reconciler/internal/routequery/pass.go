package routequery

import (
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

type outcome int

const (
	waits outcome = iota
	confirmed
	givenUp
)

// pass is one look at all open queries.
type pass struct {
	view *fsm.View
	now  time.Time
	hops map[fsm.Class][]hop
}

// hopsOf returns where a name is to be routed. The caller must not change them.
func (p *pass) hopsOf(record *fsm.NameRecord) []hop {
	class := p.view.ClassOf(record)
	hops, known := p.hops[class]
	if !known {
		for nodeID, link := range p.view.Forwarders(p.view.Paths(class)) {
			hops = append(hops, hop{nodeID, link.ID})
		}
		p.hops[class] = hops
	}
	return hops
}

// answer ends the queries that need wait no longer, and returns the others.
func (t *Tracker) answer(open []*query) (waiting []*query) {
	p := &pass{view: t.options.View(), now: time.Now(), hops: map[fsm.Class][]hop{}}
	answers := map[Asker]*slimcppb.RouteAnswers{}
	for _, q := range open {
		result := t.advance(p, q)
		if result == waits {
			waiting = append(waiting, q)
			continue
		}
		t.remove(q)
		if answers[q.Asker] == nil {
			answers[q.Asker] = &slimcppb.RouteAnswers{}
		}
		if a := answers[q.Asker]; result == confirmed {
			a.Confirmed = append(a.Confirmed, q.id)
		} else {
			a.GivenUp = append(a.GivenUp, q.id)
		}
	}
	for to, a := range answers {
		t.options.Answer(to, a)
	}
	return waiting
}

// advance goes on from the route at which a query has stopped, so that each route is looked at about once.
func (t *Tracker) advance(p *pass, q *query) outcome {
	if !q.announced && q.isAnnounced(p.view) {
		q.announced, q.deadline = true, p.now.Add(routesLimit)
		for _, name := range q.names {
			record, _ := p.view.NameRecord(name)
			q.left = append(q.left, p.hopsOf(record))
		}
	}
	switch {
	case !q.announced && p.now.Before(q.deadline):
		return waits
	case !q.announced:
		return givenUp
	}
	for i, name := range q.names {
		record, ok := p.view.NameRecord(name)
		if !ok {
			return givenUp
		}
		left, isOutdated := t.firstAwaited(p, q, record, q.left[i])
		if isOutdated {
			left, _ = t.firstAwaited(p, q, record, p.hopsOf(record))
		}
		if q.left[i] = left; len(left) > 0 {
			return waits
		}
	}
	if q.missesLateNode {
		return givenUp
	}
	return confirmed
}

// firstAwaited returns the hops from the first one on that is worth a wait. They are outdated if a missing route is no
// longer wanted, since the name has then got other paths.
func (t *Tracker) firstAwaited(p *pass, q *query, record *fsm.NameRecord, hops []hop) (left []hop, isOutdated bool) {
	for i, h := range hops {
		link, ok := p.view.Link(h.linkID)
		if !ok {
			return nil, true
		}
		isUp := link.Status == fsm.LinkApplied
		if isUp && !t.options.Awaits(p.view, h.nodeID, link, record) {
			continue
		}
		node, ok := p.view.Node(h.nodeID)
		switch {
		case !ok || !link.Live() || link.End(node.Group) != node.ID || !p.view.Forwards(link, node.Group, record):
			return nil, true
		case !isUp || !mayAnswer(node):
		case !t.watch(node.ID):
			q.missesLateNode = true
		case !p.now.Before(q.deadline):
			q.missesLateNode = true
			t.markLate(node.ID)
		case t.options.Awaits(p.view, node.ID, link, record): // An answer may have come just before the node was watched.
			return hops[i:], false
		}
	}
	return nil, false
}
