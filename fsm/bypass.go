package fsm

import (
	"errors"
	"maps"
	"math"

	"github.com/slim-cp/slim-cp/fsm/topology"
)

// From BypassSchema on, paths lead around a group whose present nodes are all marked: each is drained,
// or has stepped aside (protocol B1). The graph has these groups, and this file keeps them up to date.

// drainedDegree is that of a drained node, which has its links and routes. The states of a node that has
// stepped aside follow it.
const drainedDegree = 1

func (t *tables) bypasses() bool { return t.meta.ActiveSchema >= BypassSchema }

func (t *tables) comparesTransit() bool { return t.meta.ActiveSchema >= transitSchema }

// beginTransitSchema rebuilds the graph. Its paths can differ only with several segments and a bypassed group.
func (a *applier) beginTransitSchema() {
	a.graph = a.expand(a.presentGroups())
	if len(a.graph.Bypassed()) > 0 && a.graph.SegmentCount() > 1 {
		a.treesChanged()
	}
}

func isMarked(node *Node) bool {
	return node != nil && node.State == NodePresent && (node.Drained() || node.IsAside())
}

// Bypassed reports whether paths lead around a group where they can.
func (t *tables) Bypassed(group string) bool { return t.graph.Bypassed()[group] != topology.Bypass{} }

// goesDown reports whether all present nodes of a group are stopping or cannot be reached.
func (t *tables) goesDown(group string) bool {
	return t.graph.Bypassed()[group].Degree >= drainedDegree+int(Stopping)
}

// bypassOfNode is for a node that is marked. One that is held down has its links and routes, so it comes before
// the others that are returning. Of two such nodes, the one that has been well for longer is the fitter.
func bypassOfNode(node *Node) topology.Bypass {
	if node.IsHeldDown() {
		return topology.Bypass{Degree: drainedDegree + int(Returning), Since: math.MaxUint64 - node.Aside.Index}
	}
	if node.IsAside() {
		return topology.Bypass{Degree: drainedDegree + int(node.Aside.State), Since: node.Aside.Index}
	}
	return topology.Bypass{Degree: drainedDegree, Since: node.DrainedIndex}
}

// bypassOf returns that of a group's fittest node. It looks at the nodes only if all are marked.
func (t *tables) bypassOf(group *Group) (best topology.Bypass) {
	if !t.bypasses() || group.Name == "" || group.marked == 0 || group.marked < group.Present {
		return best
	}
	for id := range t.Members(group.Name) {
		if node, _ := t.Node(id); isMarked(node) && (best == topology.Bypass{} || bypassOfNode(node).Compare(best) < 0) {
			best = bypassOfNode(node)
		}
	}
	return best
}

// settleBypass follows a change of one of a group's nodes.
func (a *applier) settleBypass(group *Group) {
	if a.loading {
		return
	}
	if bypass, known := a.bypassOf(group), a.graph.Bypassed(); bypass != known[group.Name] {
		a.graph = a.graph.Bypassing(known.With(group.Name, bypass))
		a.treesChanged()
	}
}

// allBypassed costs the groups of the fleet.
func (t *tables) allBypassed() topology.Bypassed {
	all := topology.Bypassed{}
	for group := range t.Groups() {
		if bypass := t.bypassOf(group); bypass != (topology.Bypass{}) {
			all[group.Name] = bypass
		}
	}
	return all
}

func (v *View) checkBypassed() error {
	if !maps.Equal(v.graph.Bypassed(), v.allBypassed()) {
		return errors.New("paths do not lead around the groups whose nodes are all drained or have stepped aside")
	}
	return nil
}
