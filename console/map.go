package console

import (
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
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
	for record := range view.Groups() {
		if record.Name != "" {
			m.position(view, record.Name)
		}
	}
	for a, b := range view.WantedPairs() {
		p := pair{m.position(view, a), m.position(view, b), absent, absent, absent}
		if link, ok := view.LinkBetween(a, b); ok {
			p[2], p[3], p[4] = linkHealth(link), nodeHealth(view, link.End(a)), nodeHealth(view, link.End(b))
			if p[3] == bad || p[4] == bad {
				p[2] = max(p[2], waiting) // it stays applied until its gateway is given up
			}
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
	m.positions[name] = len(m.Groups)
	m.Groups = append(m.Groups, g)
	return m.positions[name]
}

func linkHealth(link *fsm.Link) health {
	switch link.Status {
	case fsm.LinkApplied:
		return good
	case fsm.LinkFailed:
		return bad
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
