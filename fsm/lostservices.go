package fsm

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

const (
	// maxLostServices is the most services that LostServices lists.
	maxLostServices = 64
	// returnPeriod is how long the applications of a node that has started get to connect again. A service
	// that stays away for longer has ended.
	returnPeriod = 2 * time.Minute
)

// LostServices are the services that nobody has announced since a node departed or restarted with their
// last instance (protocol D8).
//
// Say that n1 and n2 both serve x, and both die. When n1 departs, n2 still announces x, so x is lost
// with n2 alone. An instance on n3 takes x off that list for good, also if it ends a moment later.
type LostServices struct {
	Services []string  // the first maxLostServices, in the form of ServiceOf
	At       time.Time // when the latest of them was lost; zero if Services is empty
}

// with returns the list with one more service, unless it has that service or is full.
func (l LostServices) with(service string, now time.Time) LostServices {
	if len(l.Services) == maxLostServices || slices.Contains(l.Services, service) {
		return l
	}
	return LostServices{Services: append(slices.Clip(l.Services), service), At: now}
}

// without returns the list without a service.
func (l LostServices) without(service string) LostServices {
	at := slices.Index(l.Services, service)
	switch {
	case at < 0:
		return l
	case len(l.Services) == 1:
		return LostServices{}
	}
	return LostServices{Services: slices.Concat(l.Services[:at], l.Services[at+1:]), At: l.At}
}

// addLostService records that a service has lost its last instance, which was announcer's.
func (n *Node) addLostService(service string, announcer Announcer, now time.Time) {
	if n.endedInCrash(announcer) {
		n.Crash.Lost = n.LostInCrash(now).with(service, now)
	} else {
		n.Lost = n.Lost.with(service, now)
	}
}

// recordedLostServices returns the services of both lists, also those that no longer count.
func (n *Node) recordedLostServices() []string {
	return slices.Concat(n.Lost.Services, n.Crash.Lost.Services)
}

// AllLostServices returns the services that are missing because the node is down, or has crashed.
func (n *Node) AllLostServices(now time.Time) []string {
	return slices.Concat(n.LostInCrash(now).Services, n.LostWhileDown().Services)
}

// LostWhileDown returns the services that are missing because the node is down. It returns none while
// the node is connected, since its applications may be about to return, nor after a run of returnPeriod.
// Nor does a crash bring back those of an earlier clean stop.
func (n *Node) LostWhileDown() LostServices {
	if n.Connected() || n.State == NodePresent && (n.LastSession.Failed || !n.isInReturnPeriod(n.LastSession.At)) {
		return LostServices{}
	}
	return n.Lost
}

func (n *Node) isInReturnPeriod(at time.Time) bool { return at.Sub(n.StartedAt) < returnPeriod }

// servicesStillLost returns the lost services that a node keeps when it registers again or departs. A node
// in a crash loop thus keeps those that it had before the first crash.
func (a *applier) servicesStillLost(node *Node) LostServices {
	switch {
	case a.meta.ActiveSchema < crashLoopSchema:
		return LostServices{}
	case node.Connected() && node.isInReturnPeriod(a.now()):
		return node.Lost
	}
	return node.LostWhileDown()
}

type lostServiceKey struct{ service, node string }

func lessLostService(a, b lostServiceKey) bool {
	return cmp.Or(strings.Compare(a.service, b.service), strings.Compare(a.node, b.node)) < 0
}

// addServicesLostInDeparture adds to the lost services of a node that departs those of which it has the last
// instance. The node keeps none if it is drained or evicted, or has deregistered.
func (a *applier) addServicesLostInDeparture(old, node *Node) {
	if a.meta.ActiveSchema < diagnosisSchema || node.State != NodeDeparted || node.Drained() {
		node.Lost, node.Crash = LostServices{}, Crash{}
		return
	}
	node.Lost = a.servicesStillLost(old)
	checked := "" // Names are in order, so the instances of a service follow each other.
	for name := range a.NamesOf(node.ID) {
		record, at, ok := a.findAnnouncer(name, node.ID)
		if !ok || ServiceOf(name) == checked || !a.isServing(name, record.Announcers[at]) {
			continue
		}
		checked = ServiceOf(name)
		if !a.servedByOtherNode(node.ID, name) {
			node.addLostService(checked, record.Announcers[at], a.now())
		}
	}
}

// endedWithRestart reports whether an announcement that an audit does not find is from before the start of its node.
func (a *applier) endedWithRestart(node *Node, announcer Announcer) bool {
	session, _ := node.CommandSession()
	hasRestarted := !session.Continued && !session.Resumed && node.isInReturnPeriod(a.now())
	return hasRestarted && announcer.Epoch < session.Epoch || node.endedInCrash(announcer)
}

// endedInstance is an announcement that a restart of its node has ended.
type endedInstance struct {
	name      Name
	announcer Announcer
}

// addServicesLostInRestart adds to a node's lost services those that have no instance left after the
// instances in ended were removed. A node that restarts within its grace never departs.
func (a *applier) addServicesLostInRestart(nodeID string, ended []endedInstance) {
	old, ok := a.Node(nodeID)
	if !ok || a.meta.ActiveSchema < crashLoopSchema || old.Drained() {
		return
	}
	node, hasLost := *old, false
	for _, instance := range ended {
		if !a.servedByOtherNode(noNode, instance.name) {
			node.addLostService(ServiceOf(instance.name), instance.announcer, a.now())
			hasLost = true
		}
	}
	if hasLost {
		a.setNode(&node)
	}
}

// isServing reports whether other groups can rely on an announcement. A withdrawal counts even if it
// has yet to be checked against the node's route list, since a node that stops just after its
// applications can no longer be checked.
func (t *tables) isServing(name Name, announcer Announcer) bool {
	refusal, _ := t.RefusalOf(name, announcer)
	return announcer.Group != "" && announcer.UnverifiedAt == 0 && !refusal.Enforced
}

// noNode is the id of no node, so that servedByOtherNode leaves none out.
const noNode = ""

// servedByOtherNode reports whether a node other than nodeID announces an instance of a service. It
// stops at the first such node.
func (t *tables) servedByOtherNode(nodeID string, service Name) bool {
	for record := range t.Instances(service) {
		for _, announcer := range record.Announcers {
			// Ignore a connected node's unverified withdrawal. The check of its route list may show
			// that it still serves the name, and nothing would then take the service off the list of
			// lost services.
			if other, ok := t.Node(announcer.NodeID); ok && other.Connected() {
				announcer.UnverifiedAt = 0
			}
			if announcer.NodeID != nodeID && t.isServing(record.Name, announcer) {
				return true
			}
		}
	}
	return false
}

// clearLostService removes a service that has a new announcer from the lost services of all nodes.
func (a *applier) clearLostService(name Name, announcer Announcer) {
	if a.lost.len() == 0 || !a.isServing(name, announcer) {
		return
	}
	service := ServiceOf(name)
	var nodes []Node
	for key := range scanFrom(a.lost, lostServiceKey{service: service}) {
		if key.service != service {
			break
		}
		if node, ok := a.Node(key.node); ok {
			nodes = append(nodes, *node)
		}
	}
	for _, node := range nodes {
		node.Lost, node.Crash.Lost = node.Lost.without(service), node.Crash.Lost.without(service)
		a.setNode(&node)
		a.dropIfReplaced(node.ID)
	}
}

func (a *applier) indexLostServices(old, node *Node) {
	if old != nil {
		for _, service := range old.recordedLostServices() {
			a.lost.delete(lostServiceKey{service, old.ID})
		}
	}
	if node != nil {
		for _, service := range node.recordedLostServices() {
			a.lost.set(lostServiceKey{service, node.ID})
		}
	}
}

func (v *validator) validateLostServices(node *Node) {
	count := max(len(node.Lost.Services), len(node.Crash.Lost.Services))
	mayHaveSome := node.State == NodeDeparted || node.State == NodePresent && v.meta.ActiveSchema >= crashLoopSchema
	if count > maxLostServices || count > 0 && !mayHaveSome {
		v.addProblem("node %q in state %d cannot have lost %d services", node.ID, node.State, count)
	}
}
