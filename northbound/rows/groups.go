package rows

import (
	"sync"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/northbound/diagnose"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// The states of a group. Connected is that of a node too.
const (
	Connected = "CONNECTED"
	CutOff    = "CUT_OFF"
	Down      = "DOWN"
	Evicted   = "EVICTED"
	NoNodes   = "NO_NODES"
)

// Groups returns the rows, without their entries, of the groups that have a node or a secret, or that the
// topology links. It costs a pass over the groups and the links.
func Groups(view *fsm.View) map[string]*slimcppb.GroupRow {
	all := map[string]*slimcppb.GroupRow{}
	hubs := sync.OnceValue(func() map[string]diagnose.Hub { return diagnose.Hubs(view) })
	rowOf := func(name string) *slimcppb.GroupRow {
		if all[name] == nil {
			all[name] = groupRow(view, name, hubs)
		}
		return all[name]
	}
	for group := range view.Groups() {
		rowOf(group.Name)
	}
	for _, name := range view.SecretGroups() {
		rowOf(name)
	}
	for a, b := range view.WantedPairs() {
		link, linked := view.LinkBetween(a, b)
		for _, row := range [...]*slimcppb.GroupRow{rowOf(a), rowOf(b)} {
			if row.WantedLinks++; linked && link.Status == fsm.LinkApplied {
				row.AppliedLinks++
			}
		}
	}
	delete(all, "") // That name collects the nodes without a group.
	return all
}

// groupRow returns a group's row without its links. A group without a connected node is cut off only if
// "slim-cp status" calls it so, and if it is not a hub that is down.
func groupRow(view *fsm.View, name string, hubs func() map[string]diagnose.Hub) *slimcppb.GroupRow {
	row := &slimcppb.GroupRow{State: Down}
	if group, ok := view.Group(name); ok {
		row.NodeCount, row.ConnectedNodes = uint32(group.Nodes), uint32(group.Connected)
	}
	switch {
	case view.Evicted(name, ""):
		row.State = Evicted
	case row.GetNodeCount() == 0:
		row.State = NoNodes
	case row.GetConnectedNodes() > 0:
		row.State = Connected
	case view.AnyMember(name, diagnose.IsOnlyCutOff) && !hubs()[name].IsDown():
		row.State = CutOff
	}
	return row
}

// IsIsolated reports whether a group is connected, but none of the links that it should have works.
func IsIsolated(row *slimcppb.GroupRow) bool {
	return row.GetState() == Connected && row.GetWantedLinks() > 0 && row.GetAppliedLinks() == 0
}
