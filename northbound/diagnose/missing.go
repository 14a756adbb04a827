package diagnose

import (
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// This file finds the services that should run, and do not.

// returnedRemedy is the advice for a service that is missing although its node is back.
const returnedRemedy = "restart its application, which may have given up on node %s; " +
	"if it was only a client, this ends in %.0f minutes at most"

// checkLostServices finds the services whose last instance has ended with a node (protocol D8). The
// applications of a node that is only cut off may have returned, and that node has a finding of its own.
func (c *checker) checkLostServices(node *fsm.Node) (found Findings) {
	if node.Drained() || IsOnlyCutOff(node) && !c.isChangingReplicas(node) {
		return nil
	}
	if down := node.LostWhileDown(); !IsOnlyCutOff(node) {
		found = c.lostServiceFindings(node, down, down.At.Add(fsm.LossRiskPeriod))
	}
	found.add(c.lostServiceFindings(node, node.LostInCrash(c.now), node.Crash.RiskEndsAt())...)
	found.add(c.lostServiceFindings(node, c.view.UnconfirmedServices(node, c.now), node.Crash.RiskEndsAt())...)
	if len(found) > 0 && c.isLeavingGracefully(node) {
		return nil
	}
	return found
}

func (c *checker) lostServiceFindings(node *fsm.Node, lost fsm.LostServices, riskEndsAt time.Time) (found Findings) {
	for _, service := range lost.Services {
		f := newFinding(slimcppb.Reason_REASON_SERVICE_LOST, serviceSubject(service),
			"%s has had no instance since %s: node %s went down with the last one", service, c.formatTime(lost.At), node.ID)
		if node.Connected() {
			f.Cause += ", and is back without it"
			f.withRemedy(returnedRemedy, node.ID, fsm.LossRiskPeriod.Minutes())
		}
		if c.now.After(riskEndsAt) {
			f.Impact = None
		}
		found.add(f.withGroups(node.Group).withRelated(nodeSubject(node.ID)))
	}
	return found
}

// checkRequiredServices finds the services with fewer reachable instances than their rule's min_instances.
func (c *checker) checkRequiredServices() (found Findings) {
	for _, required := range c.view.Fleet().GetRequiredServices() {
		found.add(c.checkRequiredService(required))
	}
	return found
}

func (c *checker) checkRequiredService(required *slimcppb.RequiredService) *Finding {
	service, wanted := required.GetService(), int(required.GetMinInstances())
	reachable, obstacle := c.countReachableInstances(nameOfService(service), wanted)
	if reachable == wanted {
		return nil
	}
	f := newFinding(slimcppb.Reason_REASON_TOO_FEW_INSTANCES, serviceSubject(service),
		"%s has %s, and its rule asks for %d", service, plural(reachable, "reachable instance"), wanted)
	if obstacle != "" {
		f.Cause += "; " + obstacle
	}
	if reachable > 0 || obstacle != "" {
		f.Impact = Unknown
	}
	f.missingInstances = wanted - reachable
	return f
}

// countReachableInstances counts up to enough. obstacle says why some other instance does not count, or is "".
func (c *checker) countReachableInstances(service fsm.Name, enough int) (count int, obstacle string) {
	withoutID := 0 // A node may announce the bare name beside those of its instances.
	for record := range c.view.Instances(service) {
		for _, announcer := range record.Announcers {
			switch why, exists := c.obstacleToInstance(record.Name, announcer); {
			case !exists:
			case why != "":
				obstacle = why
			case record.Name.ID == fsm.NoInstance:
				withoutID++
			default:
				count++
			}
			if max(count, withoutID) == enough {
				return enough, ""
			}
		}
	}
	return max(count, withoutID), obstacle
}

// obstacleToInstance returns why callers cannot rely on an announcement, or "". exists is false if its
// application seems to have ended.
func (c *checker) obstacleToInstance(name fsm.Name, announcer fsm.Announcer) (why string, exists bool) {
	node, ok := c.cachedNode(announcer.NodeID)
	switch {
	case !ok || announcer.UnverifiedAt > 0 || node.IsUnconfirmed(announcer, c.now):
		return "", false
	case c.isAnnouncementRefused(name, announcer):
		return "a rule refuses the one at node " + node.ID, true
	case !node.Connected() && !c.isChangingReplicas(node) || node.Silent:
		return "node " + node.ID + " has one, but does not answer", true
	case c.isIsolated(node.Group):
		return "node " + node.ID + " has one, but its group has no working link", true
	}
	return "", true
}

// isChangingReplicas reports whether a node was cut off so recently that its sidecar may only be moving to
// another replica. Its links work meanwhile.
func (c *checker) isChangingReplicas(node *fsm.Node) bool {
	return IsOnlyCutOff(node) && c.isRecent(node.LastSession.At)
}

// isIsolated reports whether a group has no working link, although the fleet has other groups.
func (c *checker) isIsolated(group string) bool {
	isolated, known := c.isIsolatedCache[group]
	if !known {
		isolated = c.hasOtherGroup(group) && !c.view.AnyMember(group, c.hasAppliedLink)
		c.isIsolatedCache[group] = isolated
	}
	return isolated
}

func (c *checker) hasOtherGroup(name string) bool {
	for group := range c.view.Groups() {
		if group.Name != name && group.Name != "" {
			return true
		}
	}
	return false
}

func (c *checker) hasAppliedLink(node *fsm.Node) bool {
	for link := range c.view.LinksOf(node.ID) {
		if link.Status == fsm.LinkApplied {
			return true
		}
	}
	return false
}

// MissingInstances returns how many instances each service lacks that has too few.
func (r *Report) MissingInstances() map[string]int {
	missing := map[string]int{}
	for _, f := range r.Findings {
		if f.missingInstances > 0 {
			missing[f.Subject.Name] = f.missingInstances
		}
	}
	return missing
}
