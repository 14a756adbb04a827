package diagnose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/fsm/topology"
)

// A group that is not a hub exists for its own applications, so its outage is a loss. A hub exists for
// other groups. While it is down and no other group needs it, it is a spare: its outage and all
// findings that follow from it are only warnings.

// downGroupRole describes what a group without a connected node means to the other groups.
type downGroupRole struct {
	// isHub is true if the group is a hub, or is the only path between two other groups. isSpare is
	// true if no other group needs that hub.
	isHub, isSpare bool
	// lossText describes what the other groups lack without the hub. It is empty if that is not known.
	lossText string
	// lossUncertain is true if lossText describes only a possible loss.
	lossUncertain bool
}

// roleOfDownGroup returns the downGroupRole of a group, which is the zero value while the group has a connected node.
func (c *checker) roleOfDownGroup(group string) downGroupRole {
	if !c.isDown(group) {
		return downGroupRole{}
	}
	return c.cachedRole(group)
}

// cachedRole returns the role of a group that passes no messages.
func (c *checker) cachedRole(group string) downGroupRole {
	r, known := c.roleCache[group]
	if !known {
		r = c.computeDownGroupRole(group)
		c.roleCache[group] = r
	}
	return r
}

func (c *checker) isDownHub(group string) bool { return c.roleOfDownGroup(group).isHub }

func (c *checker) isDownSpareHub(group string) bool { return c.roleOfDownGroup(group).isSpare }

// isIdleReturningHub reports whether a group is a hub that is connected again, but is as good as down for
// messages: routes still avoid its nodes, and it has no application.
func (c *checker) isIdleReturningHub(group string) bool {
	isInUse := func(node *fsm.Node) bool {
		return node.Connected() && (node.Aside.State != fsm.Returning || c.hasNames(node.ID))
	}
	return !c.isDown(group) && !c.view.AnyMember(group, isInUse) && c.isHub(group)
}

func (c *checker) hasNames(nodeID string) bool {
	for range c.view.NamesOf(nodeID) {
		return true
	}
	return false
}

// passesNoMessages reports whether a group is down, or is a hub that has returned and is still idle.
func (c *checker) passesNoMessages(group string) bool {
	return c.isDown(group) || c.isIdleReturningHub(group)
}

func (c *checker) isReturningSpareHub(group string) bool {
	return c.isIdleReturningHub(group) && c.cachedRole(group).isSpare
}

// endsAtDownSpareHub reports whether a link ends at a spare hub that is down, so that no message needs its routes.
func (c *checker) endsAtDownSpareHub(link *fsm.Link) bool {
	return c.isDownSpareHub(link.SourceGroup) || c.isDownSpareHub(link.DestGroup)
}

func (c *checker) computeDownGroupRole(group string) downGroupRole {
	hub := c.isHub(group)
	// A down group counts as a hub if it is the only path between two other groups. Mesh groups are
	// excepted: if two of them should have their own link and lack it, a third that is down is not to
	// blame.
	if pair, separated := c.topoPaths.pairSeparatedByDownGroup()[group]; separated && (hub || !c.view.Allowed(pair[0], pair[1])) {
		return downGroupRole{isHub: true, lossText: fmt.Sprintf("groups %s and %s have no other way to each other", pair[0], pair[1])}
	}
	if !hub {
		return downGroupRole{}
	}
	neighbours := slices.DeleteFunc(c.topoPaths.graph().Neighbors(group), c.passesNoMessages)
	if at := slices.IndexFunc(neighbours, func(other string) bool { return !c.topoPaths.workingPaths().Linked(other) }); at >= 0 {
		return downGroupRole{isHub: true, lossText: fmt.Sprintf("group %s has no other link that works", neighbours[at])}
	}
	if service := c.serviceLostWithGroup(group, neighbours); service != "" {
		return downGroupRole{isHub: true, lossText: service + " has no other instance that all its callers reach"}
	}
	if c.isHubStillRoutedTo(group, neighbours) {
		return downGroupRole{isHub: true, lossText: "routes still lead to it"}
	}
	if id := c.cutOffNodeWithOldRoutes(group); id != "" {
		return downGroupRole{isHub: true, lossUncertain: true, lossText: fmt.Sprintf("node %s is cut off, and its routes may still lead to it", id)}
	}
	return downGroupRole{isHub: true, isSpare: len(neighbours) > 0}
}

// mayHideApplications reports whether a hub's node may run applications that the state does not know: it has
// lost its stream during its start, before it had reported a name or confirmed a route, as when it hangs.
//
// A node that had started long before may just have had nothing to confirm in its last session.
func (c *checker) mayHideApplications(node *fsm.Node) bool {
	mayBeAlive := mayStillRun(node) && !node.GoesDown()
	wasStarting := node.Aside.State == fsm.Returning || node.LastSession.At.Sub(node.StartedAt) < overdueAfter
	hasReported := node.Acked > 0 || c.hasNames(node.ID)
	return mayBeAlive && wasStarting && !hasReported
}

// isHub reports whether other groups dial a group to reach further groups: one of its neighbours cannot
// be dialled, or two of them have no link of their own. So a full mesh of groups that can all be
// dialled has no hub.
func (c *checker) isHub(group string) bool {
	is, known := c.isHubCache[group]
	if !known {
		is = c.hasExternalEndpoint(group) && c.isNeededForTransit(group)
		c.isHubCache[group] = is
	}
	return is
}

func (c *checker) isNeededForTransit(group string) bool {
	graph := c.topoPaths.graph()
	if graph.IsTenant(group) {
		return false
	}
	neighbours := graph.Neighbors(group)
	if len(neighbours) == 1 && graph.Branches(neighbours[0]) { // its only neighbour joins several groups, so this group is a spoke, even if that neighbour dials it
		return false
	}
	if slices.ContainsFunc(neighbours, func(other string) bool { return !c.hasExternalEndpoint(other) || graph.IsTenant(other) }) {
		return true
	}
	if graph.KeepsPaths(group) { // In a mesh this avoids checking each pair of neighbours.
		return false
	}
	for i, a := range neighbours {
		if slices.ContainsFunc(neighbours[i+1:], func(b string) bool { return !graph.Allowed(a, b) }) {
			return true
		}
	}
	return false
}

// hasExternalEndpoint reports whether a node of a group has an external endpoint, or had one when it was last connected.
func (c *checker) hasExternalEndpoint(group string) bool {
	return c.obstacles.CanBeDialled(group) || c.view.AnyMember(group, func(node *fsm.Node) bool {
		_, has := node.ExternalDetail()
		return has
	})
}

// serviceLostWithGroup returns a service that is lost with the nodes of a group, or will be when they depart,
// or "". A service also counts as lost if one of neighbours reaches no other instance of it.
func (c *checker) serviceLostWithGroup(group string, neighbours []string) string {
	reached := func(servers []string) bool {
		return len(servers) > 0 && c.topoPaths.workingPaths().EachReachesOne(neighbours, servers)
	}
	for id := range c.view.Members(group) {
		node, _ := c.cachedNode(id)
		if lost := node.AllLostServices(c.now); len(lost) > 0 {
			return lost[0]
		}
		for _, service := range node.LastNames.Services {
			// The state does not list the services that are lost when a drained node departs (protocol
			// D8). So check the services that the node announced last.
			if servers := c.groupsServing(nameOfService(service)); (node.Drained() || len(servers) > 0) && !reached(servers) {
				return service
			}
		}
		checked := "" // Names are in order, so the instances of a service follow each other.
		for name := range c.view.NamesOf(id) {
			if service := fsm.ServiceOf(name); service != checked && c.reliablyAnnounces(id, name) {
				if checked = service; !reached(c.groupsServing(name)) {
					return service
				}
			}
		}
	}
	return ""
}

// nameOfService is the inverse of fsm.ServiceOf.
func nameOfService(service string) fsm.Name {
	first, rest, _ := strings.Cut(service, "/")
	second, third, _ := strings.Cut(rest, "/")
	return fsm.Name{C0: first, C1: second, C2: third}
}

// reliablyAnnounces reports whether callers can rely on a node's announcement of a name. As in protocol
// D8, they cannot if a rule refuses it, or if the node has withdrawn it and the leader has yet to
// verify that against the node's route list.
func (c *checker) reliablyAnnounces(nodeID string, name fsm.Name) bool {
	record, announced := c.view.NameRecord(name)
	return announced && slices.ContainsFunc(record.Announcers, func(a fsm.Announcer) bool {
		return a.NodeID == nodeID && a.UnverifiedAt == 0 && !c.isAnnouncementRefused(name, a)
	})
}

// groupsServing returns the groups with a connected node that have an instance of a service.
func (c *checker) groupsServing(service fsm.Name) (groups []string) {
	for record := range c.view.Instances(service) {
		for _, a := range record.Announcers {
			if a.Group != "" && !c.isDown(a.Group) && !c.isAnnouncementRefused(record.Name, a) {
				groups = append(groups, a.Group)
			}
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// cutOffNodeWithOldRoutes returns the id of a cut-off node, in a spoke of hub, whose routes are older
// than the current paths and so may still lead to hub. It returns "" if there is none.
func (c *checker) cutOffNodeWithOldRoutes(hub string) string {
	for _, group := range c.topoPaths.graph().Neighbors(hub) {
		if !c.isDown(group) || c.isHub(group) {
			continue
		}
		for id := range c.view.Members(group) {
			if node, _ := c.cachedNode(id); IsCutOff(node) && node.Acked < c.view.TreesRevision() {
				return id
			}
		}
	}
	return ""
}

func (c *checker) isAnnouncementRefused(name fsm.Name, announcer fsm.Announcer) bool {
	refusal, _ := c.view.RefusalOf(name, announcer)
	return refusal.Enforced
}

// isHubStillRoutedTo reports whether some neighbours of a hub without a connected node still send it
// messages that could go elsewhere. That lasts until routes avoid the hub and, if it is cut off, for as
// long as its links work.
func (c *checker) isHubStillRoutedTo(hub string, neighbours []string) bool {
	if record, ok := c.view.Group(hub); !ok || record.Present == 0 {
		return false // paths leave out a group whose nodes have all departed
	}
	leadsThere := func(paths *topology.Forest) bool {
		return slices.ContainsFunc(neighbours, func(from string) bool {
			hop, ok := paths.Hop(from, hub)
			return ok && slices.ContainsFunc(hop.Groups, func(goal string) bool {
				return !c.isDown(goal) || goal == hub && !c.view.Blocked(from, hub)
			})
		})
	}
	// Besides the paths of announced names, check the paths to a few neighbours, as if they announced a
	// name. So a fleet without names gets the same verdict.
	return slices.ContainsFunc(atMost(neighbours, maxListed), func(goal string) bool { return leadsThere(c.view.Forest([]string{goal})) }) ||
		slices.ContainsFunc(c.view.NameClasses(), func(class *fsm.NameClass) bool { return leadsThere(c.view.Paths(class.Class)) })
}

// addHubLossText adds to the outage finding of a hub what the other groups lack without it. Any other
// outage is returned unchanged.
func (c *checker) addHubLossText(outage *Finding) *Finding {
	if outage == nil || !c.isDownHub(outage.Subject.Name) {
		return outage
	}
	outage.isHubOutage, outage.helpSection = true, helpHub
	// Replace the general remedy. It offers to forget the group, which would end the finding and fix nothing.
	outage.Remedy = cmp.Or(outage.Remedy, hubRemedy)
	if missed := c.roleOfDownGroup(outage.Subject.Name).lossText; missed != "" {
		outage.Cause += "; " + missed
		outage.outageSummary += "; " + missed
	}
	if c.roleOfDownGroup(outage.Subject.Name).lossUncertain {
		outage.Impact = Unknown
	}
	return outage
}

// downgradeSpareOutages turns the outages of spare hubs, and the findings that follow from them, into
// warnings. When such a hub returns, its missing links lose no message either, but they block
// convergence. The trace of one message does not call it, since a message that needs such a hub is
// still lost.
func (c *checker) downgradeSpareOutages(all Findings) {
	for _, f := range all {
		switch {
		case !reasons[f.Reason].followsOutage:
		case slices.ContainsFunc(f.Groups, c.isDownSpareHub):
			f.Impact, f.Blocking, f.Routine, f.aboutSpareHub = None, false, false, true
			if isOutage(f) {
				c.describeSpareOutage(f)
			}
		case isLinkNotUp(f) && slices.ContainsFunc(f.Groups, c.isReturningSpareHub):
			f.Impact = None
		}
	}
}

// describeSpareOutage says in the outage of a spare hub that messages go around it. Those of the hub's own
// applications cannot, so they are at risk if it may have some.
func (c *checker) describeSpareOutage(outage *Finding) {
	outage.outageSummary += "; messages go around it"
	if c.view.AnyMember(outage.Subject.Name, c.mayHideApplications) {
		outage.outageSummary += ", but its own applications are not known"
		outage.Impact = Unknown
	}
	outage.Cause = outage.outageSummary
}

// WithoutSpareHubEffects returns the findings, leaving out those that follow from the outage of a spare hub.
func (r *Report) WithoutSpareHubEffects() Findings {
	return r.Findings.Where(func(f *Finding) bool { return !f.aboutSpareHub || isOutage(f) })
}

// DownHubs returns the outages of hubs.
func (r *Report) DownHubs() Findings {
	return r.Findings.Where(func(f *Finding) bool { return f.isHubOutage })
}

const hubRemedy = "check that the hub's nodes and their sidecars run, and reach a replica"
