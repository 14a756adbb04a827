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
	isOver := !p.now.Before(q.deadline)
	switch {
	case !q.announced && isOver:
		return givenUp
	case !q.announced:
		return waits
	}
	result := confirmed
	for i, name := range q.names {
		record, ok := p.view.NameRecord(name)
		if !ok {
			return givenUp
		}
		for q.left[i] = t.skipSet(p, record, q.left[i]); len(q.left[i]) > 0; q.left[i] = t.skipSet(p, record, q.left[i][1:]) {
			if !isOver {
				return waits
			}
			t.markLate(q.left[i][0].nodeID)
			result = givenUp
		}
	}
	return result
}

// skipSet returns the hops from the first one on that is worth a wait. If that route is no longer wanted, the
// name has got other paths, and those are looked at instead.
func (t *Tracker) skipSet(p *pass, record *fsm.NameRecord, left []hop) []hop {
	left, isOutdated := t.firstAwaited(p.view, record, left)
	if isOutdated {
		left, _ = t.firstAwaited(p.view, record, p.hopsOf(record))
	}
	return left
}

func (t *Tracker) firstAwaited(view *fsm.View, record *fsm.NameRecord, hops []hop) (left []hop, isOutdated bool) {
	for i, h := range hops {
		link, ok := view.Link(h.linkID)
		if !ok {
			return nil, true
		}
		if link.Status == fsm.LinkApplied && !t.options.Awaits(view, h.nodeID, link, record) {
			continue
		}
		node, ok := view.Node(h.nodeID)
		if !ok || !link.Live() || link.End(node.Group) != node.ID || !view.Forwards(link, node.Group, record) {
			return nil, true
		}
		// The second look finds an answer that has come just before the node was watched.
		if link.Status == fsm.LinkApplied && mayAnswer(node) && t.watch(node.ID) && t.options.Awaits(view, node.ID, link, record) {
			return hops[i:], false
		}
	}
	return nil, false
}
