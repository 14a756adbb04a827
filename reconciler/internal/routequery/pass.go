package routequery

import (
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

type queryOutcome int

const (
	pending queryOutcome = iota
	confirmed
	givenUp
)

// pass is one check of all open route queries. It has their view, and caches where each class of names
// needs routes.
type pass struct {
	view        *fsm.View
	now         time.Time
	hopsByClass map[fsm.Class][]hop
}

// hopsOf returns the nodes and links at which a name needs a route. The caller must not change the result.
func (p *pass) hopsOf(record *fsm.NameRecord) []hop {
	class := p.view.ClassOf(record)
	hops, known := p.hopsByClass[class]
	if !known {
		for nodeID, link := range p.view.Forwarders(p.view.Paths(class)) {
			hops = append(hops, hop{nodeID, link.ID})
		}
		p.hopsByClass[class] = hops
	}
	return hops
}

// answerDecidedQueries checks the open queries. It answers those whose routes are set or that have
// timed out, and returns the others.
func (t *Tracker) answerDecidedQueries(open []*query) (waiting []*query) {
	p := &pass{view: t.options.View(), now: time.Now(), hopsByClass: map[fsm.Class][]hop{}}
	answers := map[Requester]*slimcppb.RouteAnswers{}
	for _, q := range open {
		result := t.checkQuery(p, q)
		if result == pending {
			waiting = append(waiting, q)
			continue
		}
		t.remove(q)
		if answers[q.Requester] == nil {
			answers[q.Requester] = &slimcppb.RouteAnswers{}
		}
		if a := answers[q.Requester]; result == confirmed {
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

// checkQuery checks whether the routes that a query asks about are set. It resumes at the route where
// it stopped last, so that each route is checked about once.
func (t *Tracker) checkQuery(p *pass, q *query) queryOutcome {
	if q.awaitsChannelEnd {
		return t.checkClosedChannelQuery(p, q)
	}
	if q.progress == nil && q.isAnnounced(p.view) {
		q.deadline = p.now.Add(routesTimeout)
		for _, name := range q.names {
			record, _ := p.view.NameRecord(name)
			q.progress = append(q.progress, t.progressOf(p, record))
		}
	}
	switch {
	case q.progress == nil && p.now.Before(q.deadline):
		return pending
	case q.progress == nil:
		return givenUp
	}
	for i, name := range q.names {
		record, ok := p.view.NameRecord(name)
		if !ok {
			return givenUp
		}
		seen, isOver := q.progress[i], !p.now.Before(q.deadline)
		if isOutdated := t.skipInstalledRoutes(p, record, seen, isOver); isOutdated {
			seen.uncheckedHops = p.hopsOf(record)
			t.skipInstalledRoutes(p, record, seen, isOver)
		}
		if len(seen.uncheckedHops) > 0 {
			return pending
		}
	}
	if slices.ContainsFunc(q.progress, func(seen *routeProgress) bool { return seen.skippedLateNode }) {
		return givenUp
	}
	return confirmed
}

func (t *Tracker) progressOf(p *pass, record *fsm.NameRecord) *routeProgress {
	if p.now.Sub(t.sharedProgressSince) >= progressSharingTime {
		t.sharedProgress, t.sharedProgressSince = map[*fsm.NameRecord]*routeProgress{}, p.now
	}
	if t.sharedProgress[record] == nil {
		t.sharedProgress[record] = &routeProgress{uncheckedHops: p.hopsOf(record)}
	}
	return t.sharedProgress[record]
}

// skipInstalledRoutes removes routes from the front of seen.uncheckedHops until it finds a missing one
// that is worth waiting for. If a missing route is no longer wanted, the name has other paths by now:
// it then empties the list and returns true.
func (t *Tracker) skipInstalledRoutes(p *pass, record *fsm.NameRecord, seen *routeProgress, isOver bool) (isOutdated bool) {
	hops := seen.uncheckedHops
	seen.uncheckedHops = nil
	for i, h := range hops {
		link, ok := p.view.Link(h.linkID)
		if !ok {
			return true
		}
		isUp := link.Status == fsm.LinkApplied
		if isUp && !t.options.AwaitsRoute(p.view, h.nodeID, link, record) {
			continue
		}
		node, ok := p.view.Node(h.nodeID)
		switch {
		case !ok || !link.Live() || link.End(node.Group) != node.ID || !p.view.Forwards(link, node.Group, record):
			return true
		case !isUp || !isExpectedToSetRoutes(node):
		case !t.watchNode(node.ID):
			seen.skippedLateNode = true
		case isOver:
			seen.skippedLateNode = true
			t.markLate(node.ID)
		case t.options.AwaitsRoute(p.view, node.ID, link, record): // Check again, since the node may have set the route just before watchNode was called.
			seen.uncheckedHops = hops[i:]
			return false
		}
	}
	return false
}
