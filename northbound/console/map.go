package console

import (
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/text/nearest"
)

// Bounds on the size of the console's map of groups. A larger picture would be no more useful than a list.
const (
	maxGroups = 1000
	maxPairs  = 20_000
)

// fleetMap is the graph of groups and their links that the console draws.
type fleetMap struct {
	Groups []groupSummary `json:"groups"`
	Pairs  []mapEdge      `json:"pairs"`
	// Traffic maps an index into Pairs to that pair's traffic, where it is known.
	Traffic map[int]linkTraffic `json:"traffic"`
	// More is true if groups or pairs were left out.
	More bool `json:"more"`

	indexByGroup map[string]int
}

type groupSummary struct {
	Name      string `json:"name"`
	Health    health `json:"health"`
	Nodes     uint32 `json:"nodes"`
	Connected uint32 `json:"connected"`
	// Hub is set if the group is a hub. Stall is "stalled" or "waits" if the group causes or suffers a
	// stall, and "drops" if it has lost messages in one.
	Hub   *hubRole `json:"hub,omitempty"`
	Stall string   `json:"stall,omitempty"`
}

// hubRole is the JSON form of diagnose.Hub: whether a hub carries messages, and why routes avoid it.
type hubRole struct {
	Duty string `json:"duty"`
	Mark string `json:"mark"`
}

// mapEdge is an edge of the map: the indexes of two groups in Groups, the health of their link, and the
// health of each gateway.
type mapEdge [5]int

func newMap(view *diagnosedView) *fleetMap {
	m := &fleetMap{Groups: []groupSummary{}, Pairs: []mapEdge{}, Traffic: map[int]linkTraffic{}, indexByGroup: map[string]int{}}
	for _, name := range slices.SortedFunc(nearest.Names(view.Groups(), func(g *fsm.Group) string { return g.Name }), naturalCompare) {
		if name != "" {
			m.addGroup(view, name)
		}
	}
	for a, b := range view.WantedPairs() {
		p := mapEdge{m.addGroup(view, a), m.addGroup(view, b), view.pairHealth(a, b), absent, absent}
		if link, ok := view.LinkBetween(a, b); ok {
			p[3], p[4] = view.nodeHealth(link.End(a)), view.nodeHealth(link.End(b))
		}
		if min(p[0], p[1]) >= 0 {
			m.Pairs = append(m.Pairs, p)
		}
	}
	if len(m.Pairs) > maxPairs {
		slices.SortStableFunc(m.Pairs, func(a, b mapEdge) int { return b[2] - a[2] }) // least healthy links first, so that they survive the cut
		m.Pairs, m.More = m.Pairs[:maxPairs], true
	}
	for i, p := range m.Pairs {
		if known := view.trafficBetween(m.Groups[p[0]].Name, m.Groups[p[1]].Name); known != nil {
			m.Traffic[i] = known
		}
	}
	return m
}

// addGroup adds a group to the map if it is new, and returns its index in Groups, or -1 if the map is full.
func (m *fleetMap) addGroup(view *diagnosedView, name string) int {
	if at, ok := m.indexByGroup[name]; ok {
		return at
	}
	if len(m.Groups) == maxGroups {
		m.More = true
		return -1
	}
	m.indexByGroup[name] = len(m.Groups)
	row := view.groupRows()[name]
	g := groupSummary{Name: name, Health: view.groupHealth(name), Nodes: row.GetNodeCount(), Connected: row.GetConnectedNodes(), Stall: view.stallLabelByGroup()[name]}
	if role, isHub := view.hubByGroup()[name]; isHub {
		g.Hub = new(hubRole(role))
	}
	m.Groups = append(m.Groups, g)
	return m.indexByGroup[name]
}
