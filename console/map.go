package console

import (
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/nearest"
)

// Bounds of the map. Beyond them a picture shows nothing that a list does not.
const (
	maxGroups = 1000
	maxPairs  = 20_000
)

// health is the colour of something on the map, from the best to the worst.
type health = int

const (
	good health = iota
	waiting
	absent
	bad
)

// fleetMap is the graph of groups.
type fleetMap struct {
	Groups []group `json:"groups"`
	Pairs  []pair  `json:"pairs"`
	// More: groups or pairs are left out.
	More bool `json:"more"`

	positions map[string]int
}

type group struct {
	Name      string `json:"name"`
	Health    health `json:"health"`
	Nodes     int    `json:"nodes"`
	Connected int    `json:"connected"`
}

// pair is two positions in Groups, the health of their link, and that of its two gateways.
type pair [5]int

func newMap(view *fsm.View) *fleetMap {
	m := &fleetMap{Groups: []group{}, Pairs: []pair{}, positions: map[string]int{}}
	for _, name := range slices.SortedFunc(nearest.Names(view.Groups(), func(g *fsm.Group) string { return g.Name }), natural) {
		if name != "" {
			m.position(view, name)
		}
	}
	for a, b := range view.WantedPairs() {
		p := pair{m.position(view, a), m.position(view, b), absent, absent, absent}
		if link, ok := view.LinkBetween(a, b); ok {
			p[2], p[3], p[4] = pairHealth(view, link), nodeHealth(view, link.End(a)), nodeHealth(view, link.End(b))
		} else if isDown(view, a) || isDown(view, b) {
			p[2] = bad
		}
		if min(p[0], p[1]) >= 0 {
			m.Pairs = append(m.Pairs, p)
		}
	}
	if len(m.Pairs) > maxPairs {
		slices.SortStableFunc(m.Pairs, func(a, b pair) int { return b[2] - a[2] }) // keep the worst
		m.Pairs, m.More = m.Pairs[:maxPairs], true
	}
	return m
}

// position adds a group to the map if it is new. It returns -1 if the map is full.
func (m *fleetMap) position(view *fsm.View, name string) int {
	if at, ok := m.positions[name]; ok {
		return at
	}
	if len(m.Groups) == maxGroups {
		m.More = true
		return -1
	}
	m.positions[name] = len(m.Groups)
	m.Groups = append(m.Groups, newGroup(view, name))
	return m.positions[name]
}

func newGroup(view *fsm.View, name string) group {
	g := group{Name: name, Health: absent}
	if record, ok := view.Group(name); ok {
		g.Nodes, g.Connected, g.Health = record.Nodes, record.Connected, good
		for id := range view.Members(name) {
			if nodeHealth(view, id) != good {
				g.Health = waiting
			}
		}
		if record.Connected == 0 {
			g.Health = bad
		}
	}
	return g
}

// isDown reports whether a group has nodes, and none is connected.
func isDown(view *fsm.View, group string) bool {
	record, ok := view.Group(group)
	return ok && record.Connected == 0
}

// pairHealth doubts a link whose gateway is lost: it stays applied until that node is given up.
func pairHealth(view *fsm.View, link *fsm.Link) health {
	switch {
	case link.Status == fsm.LinkFailed:
		return bad
	case link.Status == fsm.LinkApplied && nodeHealth(view, link.SourceNode) != bad && nodeHealth(view, link.DestNode) != bad:
		return good
	}
	return waiting
}

func nodeHealth(view *fsm.View, id string) health {
	switch node, ok := view.Node(id); {
	case !ok:
		return absent
	case !node.Connected():
		return bad
	case node.Silent || len(node.Failures) > 0:
		return waiting
	}
	return good
}
