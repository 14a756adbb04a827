//go:build e2e

package scale_test

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
)

// These describe a real node. The first two are fitted to its CPU time for a move, which docs/measurements.md gives.
const (
	// A node copies its table for each route that it sets or deletes. So that takes routeTime, and copyTime for
	// each name in the table.
	routeTime, copyTime = 20 * time.Microsecond, 16 * time.Nanosecond
	// withdrawalTime is what a node takes for each name of a lost link.
	withdrawalTime = 100 * time.Microsecond
	// listTime is what a node and its sidecar take for each name of a route list.
	listTime = 10 * time.Microsecond
)

// nodeModel has the routes of one site's node, and calculates when a real node would be done with its work. The links
// and the site's own names stay with the simulated node. Names are numbers of the fleet's catalog.
type nodeModel struct {
	simulated *simulator.Node
	catalog   *catalog

	mu    sync.Mutex // guards the following fields
	links []*modelLink
	// tableSize counts the node's own names, and those with a route.
	tableSize int
	// busyUntil is when the node is done with all that it has been given.
	busyUntil time.Time
	// failedAt is when a hub failed, or zero.
	failedAt time.Time
	// outages has the time from then until each name worked again. It lacks the names that do not work.
	outages map[int]time.Duration
	// mistakes counts the routes that were set twice, or deleted although the node did not have them.
	mistakes int
}

type modelLink struct {
	simulator.Connection
	// routes is true for each name that has a route over the link.
	routes []bool
	// dead is true if the link leads to the hub that has failed.
	dead bool
}

// routeChange sets or deletes one route.
type routeChange struct {
	name   int
	linkID string
	set    bool
}

// failHub begins the outage of the names that are routed over a link, and returns how many they are.
func (n *nodeModel) failHub(linkID string, at time.Time) (names int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.failedAt, n.outages = at, make(map[int]time.Duration, len(n.catalog.names))
	link := n.link(linkID)
	if link == nil {
		return 0
	}
	link.dead = true
	return len(link.names())
}

// followLinks adopts the links of the simulated node. It returns the names of the routes that have ended with a link.
func (n *nodeModel) followLinks() (lost []int) {
	present := slices.DeleteFunc(n.simulated.Connections(), func(c simulator.Connection) bool {
		return c.Type != controllerpb.ConnectionType_CONNECTION_TYPE_REMOTE
	})
	n.mu.Lock()
	defer n.mu.Unlock()
	n.links = slices.DeleteFunc(n.links, func(link *modelLink) bool {
		if slices.Contains(present, link.Connection) {
			return false
		}
		lost = append(lost, link.names()...)
		return true
	})
	for _, connection := range present {
		if n.link(connection.LinkID) == nil {
			n.links = append(n.links, &modelLink{Connection: connection, routes: make([]bool, len(n.catalog.names))})
		}
	}
	now := time.Now()
	for _, name := range lost {
		if !n.hasRoute(name) {
			n.tableSize--
		}
		n.recordOutage(name, now)
	}
	return lost
}

func (l *modelLink) names() (names []int) {
	for name, routed := range l.routes {
		if routed {
			names = append(names, name)
		}
	}
	return names
}

// apply carries out a command that has arrived at some time. It returns the node's errors by the position of their
// change, and when the node is done.
func (n *nodeModel) apply(changes []routeChange, arrived time.Time) (failures map[int]string, done time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.begin(arrived)
	failures = map[int]string{}
	for i, change := range changes {
		link := n.link(change.linkID)
		switch {
		case link == nil:
			failures[i] = fmt.Sprintf("Connection with link_id %s not found", change.linkID)
		case link.routes[change.name] == change.set:
			n.mistakes++
		default:
			n.change(link, change.name, change.set)
		}
	}
	return failures, n.busyUntil
}

// pauseUntil keeps the node from beginning any work before some time.
func (n *nodeModel) pauseUntil(end time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.begin(end)
}

// begin starts work at some time, or when the earlier work is done. n.mu is held, as in all methods below.
func (n *nodeModel) begin(at time.Time) {
	if at.After(n.busyUntil) {
		n.busyUntil = at
	}
}

func (n *nodeModel) change(link *modelLink, name int, set bool) {
	n.busyUntil = n.busyUntil.Add(routeTime + time.Duration(n.tableSize)*copyTime)
	if !n.hasRoute(name) {
		n.tableSize++
	}
	link.routes[name] = set
	if !n.hasRoute(name) {
		n.tableSize--
	}
	n.recordOutage(name, n.busyUntil)
}

// recordOutage follows a change of a name's routes. A name works if it has a route, and none over a dead link, since
// a node may choose any of them.
func (n *nodeModel) recordOutage(name int, now time.Time) {
	if n.failedAt.IsZero() {
		return
	}
	isMisled := slices.ContainsFunc(n.links, func(link *modelLink) bool { return link.dead && link.routes[name] })
	if isMisled || !n.hasRoute(name) {
		delete(n.outages, name)
	} else if _, works := n.outages[name]; !works {
		n.outages[name] = now.Sub(n.failedAt)
	}
}

func (n *nodeModel) hasRoute(name int) bool {
	return slices.ContainsFunc(n.links, func(link *modelLink) bool { return link.routes[name] })
}

func (n *nodeModel) link(id string) *modelLink {
	for _, link := range n.links {
		if link.LinkID == id {
			return link
		}
	}
	return nil
}
