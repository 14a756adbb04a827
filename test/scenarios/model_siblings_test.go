package scenarios_test

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/simulator"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// This file knows from the nodes' own tables which routes between siblings are wrong. It fails a
// round in which a finding names another one.

// watchStep is shorter than the time between the two readings that a finding needs.
const watchStep = 2 * time.Second

// wrongRoute is a route to a sibling that a node lacks, or that it keeps.
type wrongRoute struct {
	node  string
	name  fsm.Name
	stale bool
}

type siblingWatch struct {
	// now has the wrong routes of the last sample, and earlier those of all since the last judgement.
	now, earlier map[wrongRoute]bool
	// whenRead has as its keys the routes that were wrong when the leader read a list, since the last judgement.
	whenRead sync.Map
	// unknowable are the routes to a sibling that runs without a stream, for names that the state does
	// not know it to announce. No list tells them from routes to a dead one, and a finding says so.
	unknowable map[wrongRoute]bool
	// cut are the pairs of siblings without a network.
	cut map[[2]string]bool
	// lossy are routes that agree with a sibling's table and lose messages all the same. One across a
	// cut is kept under the node to which it leads, and also under its own if that node has no stream.
	// Others lead to a sibling without a stream, which goes on using a link that has been taken from it.
	lossy map[wrongRoute]bool
	// index and steps are those of the state and the model at the last sample.
	index uint64
	steps int
}

// pass lets time pass, and checks the findings meanwhile. A finding may outlast its fault for a
// while, but it must have been true.
func (m *model) pass(d time.Duration) {
	for ; d > 0; d -= watchStep {
		bubble.Pass(min(d, watchStep))
		view, watch := m.w.View(), &m.siblings
		if d < watchStep/2 || view.Index() == watch.index && len(m.story) == watch.steps && !m.stalled {
			continue
		}
		watch.index, watch.steps = view.Index(), len(m.story)
		watch.sample(view, m.members)
		for _, found := range foundRoutes(view) {
			if _, read := watch.whenRead.Load(found); !read && !watch.earlier[found] {
				m.t.Fatalf("a false finding: %+v\n  findings: %s\n  routes: %s", found, siblingFindings(m.w), routesOf(m.members, found.name.String()))
			}
		}
	}
}

// tap passes answers through delay, which may be nil. It samples a group whenever the leader reads
// names there, since a fault can come and go without a change of the state or a step of the model.
// All tables are read at one instant of the clock, so a move between two lists is still no fault.
func (m *model) tap(delay world.Tap) {
	m.w.Taps.Set(func(call *southbound.Call) func(*southbound.Answer) {
		return func(answer *southbound.Answer) {
			if call.ListRoutes && call.Digest == nil && call.PeerSeed == 0 {
				m.sampleGroupOf(call.NodeID)
			}
			if delay != nil {
				delay(call)(answer)
			}
		}
	})
}

// sampleGroupOf runs in the leader's goroutines, so it reads nothing that the steps write.
func (m *model) sampleGroupOf(nodeID string) {
	var group []*member
	for _, each := range m.members {
		if strings.HasPrefix(nodeID, each.node.Group()+"/") {
			group = append(group, &member{node: each.node, running: each.node.Phase() != simulator.Stopped})
		}
	}
	var watch siblingWatch
	watch.sample(m.w.View(), group)
	for wrong := range watch.now {
		m.siblings.whenRead.Store(wrong, true)
	}
}

// expectCurrent fails if a finding stays although its fault is gone, and all lists of its group can be read.
func (m *model) expectCurrent() {
	outdated := func() []wrongRoute {
		m.siblings.sample(m.w.View(), m.members)
		return slices.DeleteFunc(foundRoutes(m.w.View()), func(found wrongRoute) bool {
			group, _, _ := strings.Cut(found.node, "/")
			unread := m.w.View().AnyMember(group, func(node *fsm.Node) bool { return node.Connected() && node.Silent })
			return m.siblings.now[found] || m.siblings.unknowable[found] || unread
		})
	}
	for _, found := range outdated() {
		bound := lookTime
		if slices.ContainsFunc(m.members, func(member *member) bool { return member.keptSilent }) { // Many nodes that stop together count as silent only after five minutes.
			bound += 5 * time.Minute
		}
		for end := time.Now().Add(bound); slices.Contains(outdated(), found); m.pass(judgeStep) {
			if !time.Now().Before(end) {
				m.t.Fatalf("a finding that is no longer true: %+v\n  routes: %s\n  status: %v", found, routesOf(m.members, found.name.String()), m.findings())
			}
		}
	}
}

// foundRoutes returns the routes that the findings of "status" name.
func foundRoutes(view *fsm.View) (found []wrongRoute) {
	for node := range view.Nodes() {
		if node.SiblingFaults == nil || !node.Connected() {
			continue
		}
		for _, name := range node.SiblingFaults.Missing.Names {
			found = append(found, wrongRoute{node.ID, name, false})
		}
		for _, name := range node.SiblingFaults.Stale.Names {
			found = append(found, wrongRoute{node.ID, name, true})
		}
	}
	return found
}

// sample compares each node's routes to its siblings with what these offer.
func (s *siblingWatch) sample(view *fsm.View, members []*member) {
	type route struct {
		from, to string
		name     fsm.Name
	}
	held, offered, outdated := map[route]bool{}, map[route]bool{}, map[route]bool{}
	running := slices.DeleteFunc(slices.Clone(members), isStopped)
	for _, member := range running {
		id, group := member.node.ID(), member.node.Group()
		for _, entry := range member.node.Table() {
			name := world.Key(entry.Name)
			for _, over := range entry.Connections {
				if over.Type == controllerpb.ConnectionType_CONNECTION_TYPE_PEER {
					held[route{id, group + "/" + over.Peer, name}] = true
					continue
				}
				link, known := view.Link(over.LinkID)
				taken := over.Type == controllerpb.ConnectionType_CONNECTION_TYPE_REMOTE && (!known || !link.UsedBy(id))
				for _, sibling := range running {
					if r := (route{sibling.node.ID(), id, name}); sibling != member && sibling.node.Group() == group {
						offered[r], outdated[r] = true, outdated[r] || taken
					}
				}
			}
		}
	}
	s.now, s.unknowable, s.lossy = map[wrongRoute]bool{}, map[wrongRoute]bool{}, map[wrongRoute]bool{}
	for r := range held {
		sibling, known := view.Node(r.to)
		switch {
		case !offered[r]:
			s.now[wrongRoute{r.from, r.name, true}] = true
		case (!known || !sibling.Connected()) && !slices.Contains(slices.Collect(view.NamesOf(r.to)), r.name):
			s.unknowable[wrongRoute{r.from, r.name, true}] = true
			if outdated[r] || s.cut[[2]string{r.from, r.to}] {
				s.lossy[wrongRoute{r.from, r.name, true}] = true
			}
		}
		if s.cut[[2]string{r.from, r.to}] {
			s.lossy[wrongRoute{node: r.to, name: r.name}] = true
		}
	}
	for r := range offered {
		if !held[r] {
			s.now[wrongRoute{r.from, r.name, false}] = true
		}
	}
	if s.earlier == nil {
		s.forget()
	}
	maps.Copy(s.earlier, s.now)
	maps.Copy(s.earlier, s.unknowable)
}

func (s *siblingWatch) forget() {
	s.earlier = maps.Clone(s.now)
	s.whenRead.Clear()
}

// misroutes reports whether a node has a wrong route for a name, or for an instance of a service, or
// a lossy one. A route to an instance that the state does not know makes the way of first messages longer.
func (s *siblingWatch) misroutes(node, name string) bool {
	kinds := []map[wrongRoute]bool{s.now, s.lossy}
	if name == serviceName {
		kinds = append(kinds, s.unknowable)
	}
	for _, routes := range kinds {
		for wrong := range routes {
			if wrong.node == node && strings.HasPrefix(wrong.name.String(), name) {
				return true
			}
		}
	}
	return false
}
