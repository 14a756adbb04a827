package fsm

import "slices"

// maxLastServices bounds the services that the record of a departed node keeps.
const maxLastServices = 16

// LastNames are what a node announced when it departed, so that people can be told who had a name.
type LastNames struct {
	Services []string // They are the first few, as ServiceOf writes them.
	Count    uint32   // It counts all names.
}

// ServiceOf returns a name without its instance.
func ServiceOf(name Name) string { return name.C0 + "/" + name.C1 + "/" + name.C2 }

func (a *applier) lastNames(nodeID string) (last LastNames) {
	if !a.witnesses() {
		return last
	}
	for name := range a.NamesOf(nodeID) {
		if last.Count++; len(last.Services) < maxLastServices && !slices.Contains(last.Services, ServiceOf(name)) {
			last.Services = append(last.Services, ServiceOf(name))
		}
	}
	return last
}

func (j *judge) judgeLastNames(node *Node) {
	if last := node.LastNames; len(last.Services) > min(maxLastServices, int(last.Count)) || last.Count > 0 && (!j.witnesses() || node.State == NodePresent) {
		j.say("node %q cannot have departed with %d names under schema %d", node.ID, last.Count, j.meta.ActiveSchema)
	}
}
