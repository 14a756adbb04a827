package fsm

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// maxLostServices bounds the lost services that the record of a departed node keeps.
const maxLostServices = 64

// LostServices are the services that nobody has announced since a node departed with their last
// instance (protocol D8).
//
// Say that n1 and n2 both serve x, and both die. When n1 departs, n2 still announces x, so x is lost
// with n2 alone. An instance on n3 takes x off that list for good, also if it ends a moment later.
type LostServices struct {
	Services []string  // They are the first few, as ServiceOf writes them.
	At       time.Time // It is when the node departed, or zero without services.
}

type lostKey struct{ service, node string }

func lessLost(a, b lostKey) bool {
	return cmp.Or(strings.Compare(a.service, b.service), strings.Compare(a.node, b.node)) < 0
}

// lostWith returns what is lost with a node that is about to lose its names. Nothing is if an operator
// has drained or evicted the node, or if it has deregistered.
func (a *applier) lostWith(node *Node) (lost LostServices) {
	if a.meta.ActiveSchema < diagnosisSchema || node.State != NodeDeparted || node.Drained() {
		return lost
	}
	checked := "" // Names are in order, so the instances of a service follow each other.
	for name := range a.NamesOf(node.ID) {
		record, at, ok := a.announcement(name, node.ID)
		if !ok || ServiceOf(name) == checked || !a.serves(name, record.Announcers[at]) {
			continue
		}
		checked = ServiceOf(name)
		if !a.servedBesides(node.ID, name) {
			lost.Services, lost.At = append(lost.Services, checked), a.now()
		}
		if len(lost.Services) == maxLostServices {
			break
		}
	}
	return lost
}

// serves reports whether other groups can rely on an announcement. A doubted withdrawal counts as
// a withdrawal: a node that stops just after its applications cannot be audited any more.
func (t *tables) serves(name Name, announcer Announcer) bool {
	refusal, _ := t.RefusalOf(name, announcer)
	return announcer.Group != "" && announcer.DoubtedAt == 0 && !refusal.Enforced
}

// servedBesides reports whether another node announces a service. It stops at the first that does.
func (t *tables) servedBesides(nodeID string, service Name) bool {
	for record := range t.Instances(service) {
		for _, announcer := range record.Announcers {
			// That node may still be audited, and keep the name. Nothing would end the loss then.
			if other, ok := t.Node(announcer.NodeID); ok && other.Connected() {
				announcer.DoubtedAt = 0
			}
			if announcer.NodeID != nodeID && t.serves(record.Name, announcer) {
				return true
			}
		}
	}
	return false
}

// serviceReturned ends the loss of a service that has a new announcer.
func (a *applier) serviceReturned(name Name, announcer Announcer) {
	if a.lost.len() == 0 || !a.serves(name, announcer) {
		return
	}
	service := ServiceOf(name)
	var nodes []Node
	for key := range scanFrom(a.lost, lostKey{service: service}) {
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

func (a *applier) indexLost(old, node *Node) {
	if old != nil {
		for _, service := range old.Lost.Services {
			a.lost.delete(lostKey{service, old.ID})
		}
	}
	if node != nil {
		for _, service := range node.Lost.Services {
			a.lost.set(lostKey{service, node.ID})
		}
	}
}

func (j *judge) judgeLostServices(node *Node) {
	count := len(node.Lost.Services)
	j.since(diagnosisSchema, count > 0 || !node.Lost.At.IsZero(), "node %q has lost services", node.ID)
	if count > maxLostServices || count > 0 && node.State != NodeDeparted {
		j.say("node %q in state %d cannot have lost %d services", node.ID, node.State, count)
	}
}
