package routequery

import (
	"slices"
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
	if q.isClosed {
		return t.advanceClosed(p, q)
	}
	if q.progress == nil && q.isAnnounced(p.view) {
		q.deadline = p.now.Add(routesLimit)
		for _, name := range q.names {
			record, _ := p.view.NameRecord(name)
			q.progress = append(q.progress, t.progressOf(p, record))
		}
	}
	switch {
	case q.progress == nil && p.now.Before(q.deadline):
		return waits
	case q.progress == nil:
		return givenUp
	}
	for i, name := range q.names {
		record, ok := p.view.NameRecord(name)
		if !ok {
			return givenUp
		}
		seen, isOver := q.progress[i], !p.now.Before(q.deadline)
		if isOutdated := t.skipSet(p, record, seen, isOver); isOutdated {
			seen.left = p.hopsOf(record)
			t.skipSet(p, record, seen, isOver)
		}
		if len(seen.left) > 0 {
			return waits
		}
	}
	if slices.ContainsFunc(q.progress, func(seen *progress) bool { return seen.missesLateNode }) {
		return givenUp
	}
	return confirmed
}

func (t *Tracker) progressOf(p *pass, record *fsm.NameRecord) *progress {
	if p.now.Sub(t.sharedSince) >= sharingTime {
		t.shared, t.sharedSince = map[*fsm.NameRecord]*progress{}, p.now
	}
	if t.shared[record] == nil {
		t.shared[record] = &progress{left: p.hopsOf(record)}
	}
	return t.shared[record]
}

// skipSet goes on to the first hop that is worth a wait. It drops all hops as outdated if a missing route is no longer
// wanted, since the name has then got other paths.
func (t *Tracker) skipSet(p *pass, record *fsm.NameRecord, seen *progress, isOver bool) (isOutdated bool) {
	hops := seen.left
	seen.left = nil
	for i, h := range hops {
		link, ok := p.view.Link(h.linkID)
		if !ok {
			return true
		}
		isUp := link.Status == fsm.LinkApplied
		if isUp && !t.options.Awaits(p.view, h.nodeID, link, record) {
			continue
		}
		node, ok := p.view.Node(h.nodeID)
		switch {
		case !ok || !link.Live() || link.End(node.Group) != node.ID || !p.view.Forwards(link, node.Group, record):
			return true
		case !isUp || !mayAnswer(node):
		case !t.watch(node.ID):
			seen.missesLateNode = true
		case isOver:
			seen.missesLateNode = true
			t.markLate(node.ID)
		case t.options.Awaits(p.view, node.ID, link, record): // An answer may have come just before the node was watched.
			seen.left = hops[i:]
			return false
		}
	}
	return false
}
