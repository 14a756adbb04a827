package fsm

import "slices"

// maxLastServices is the most services that LastNames lists.
const maxLastServices = 16

// LastNames summarises what a node announced when it departed, so that operators can see which node
// last had a name.
type LastNames struct {
	Services []string // the first maxLastServices, in the form of ServiceOf
	Count    uint32   // number of all names that the node announced
}

// ServiceOf returns a name without its instance id, as c0/c1/c2.
func ServiceOf(name Name) string { return name.C0 + "/" + name.C1 + "/" + name.C2 }

func (a *applier) summarizeLastNames(nodeID string) (last LastNames) {
	if !a.hasSiblingSchema() {
		return last
	}
	for name := range a.NamesOf(nodeID) {
		if last.Count++; len(last.Services) < maxLastServices && !slices.Contains(last.Services, ServiceOf(name)) {
			last.Services = append(last.Services, ServiceOf(name))
		}
	}
	return last
}

func (v *validator) validateLastNames(node *Node) {
	if last := node.LastNames; len(last.Services) > min(maxLastServices, int(last.Count)) || last.Count > 0 && (!v.hasSiblingSchema() || node.State == NodePresent) {
		v.addProblem("node %q cannot have departed with %d names under schema %d", node.ID, last.Count, v.meta.ActiveSchema)
	}
}
