package fsm

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// maxLostServices is the most services that LostServices lists.
const maxLostServices = 64

// LostServices are the services that nobody has announced since a node departed with their last
// instance (protocol D8).
//
// Say that n1 and n2 both serve x, and both die. When n1 departs, n2 still announces x, so x is lost
// with n2 alone. An instance on n3 takes x off that list for good, also if it ends a moment later.
type LostServices struct {
	Services []string  // the first maxLostServices, in the form of ServiceOf
	At       time.Time // when the node departed; zero if Services is empty
}

type lostServiceKey struct{ service, node string }

func lessLostService(a, b lostServiceKey) bool {
	return cmp.Or(strings.Compare(a.service, b.service), strings.Compare(a.node, b.node)) < 0
}

// servicesLostWith returns the services of which a departing node has the last instance. It returns
// none if the node is drained or evicted, or has deregistered.
func (a *applier) servicesLostWith(node *Node) (lost LostServices) {
	if a.meta.ActiveSchema < diagnosisSchema || node.State != NodeDeparted || node.Drained() {
		return lost
	}
	checked := "" // Names are in order, so the instances of a service follow each other.
	for name := range a.NamesOf(node.ID) {
		record, at, ok := a.findAnnouncer(name, node.ID)
		if !ok || ServiceOf(name) == checked || !a.isServing(name, record.Announcers[at]) {
			continue
		}
		checked = ServiceOf(name)
		if !a.servedByOtherNode(node.ID, name) {
			lost.Services, lost.At = append(lost.Services, checked), a.now()
		}
		if len(lost.Services) == maxLostServices {
			break
		}
	}
	return lost
}

// isServing reports whether other groups can rely on an announcement. A withdrawal counts even if it
// has yet to be checked against the node's route list, since a node that stops just after its
// applications can no longer be checked.
func (t *tables) isServing(name Name, announcer Announcer) bool {
	refusal, _ := t.RefusalOf(name, announcer)
	return announcer.Group != "" && announcer.UnverifiedAt == 0 && !refusal.Enforced
}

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

// clearLostService removes a service that has a new announcer from the lost services of all departed nodes.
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
		node.Lost.Services = slices.DeleteFunc(slices.Clone(node.Lost.Services), func(lost string) bool { return lost == service })
		if len(node.Lost.Services) == 0 {
			node.Lost = LostServices{}
		}
		a.setNode(&node)
		a.dropIfReplaced(node.ID)
	}
}

func (a *applier) indexLostServices(old, node *Node) {
	if old != nil {
		for _, service := range old.Lost.Services {
			a.lost.delete(lostServiceKey{service, old.ID})
		}
	}
	if node != nil {
		for _, service := range node.Lost.Services {
			a.lost.set(lostServiceKey{service, node.ID})
		}
	}
}

func (v *validator) validateLostServices(node *Node) {
	count := len(node.Lost.Services)
	if count > maxLostServices || count > 0 && node.State != NodeDeparted {
		v.addProblem("node %q in state %d cannot have lost %d services", node.ID, node.State, count)
	}
}
