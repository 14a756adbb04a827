package fsm

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
)

// ErrDestructive is wrapped by the error for a restore that would cut a group off, or weaken the fleet's
// protection.
var ErrDestructive = errors.New("the restore needs --force")

// lossesOfRestore returns the destructive effects of replacing the present state by the snapshot t, one
// line each.
func (t *tables) lossesOfRestore(present *tables) []string {
	// after has the present nodes and links, under the snapshot's settings.
	after := *present
	after.fleet, after.segments, after.rules = t.fleet, t.segments, t.rules
	if t.fleet.GetTopology().GetSegmentsTemplate() != present.fleet.GetTopology().GetSegmentsTemplate() {
		after.rendered = t.rendered // The leader would render an unchanged template as it has now.
	}
	var lines []string
	if isolated := present.groupsIsolatedIn(&after, after.buildGraph(present.presentGroups())); len(isolated) > 0 {
		lines = append(lines, isolationText(isolated))
	}
	if evicted := t.groupsWithEvictedNodes(present); len(evicted) > 0 {
		lines = append(lines, "it evicts the nodes of "+formatGroups(evicted)+`, which no later restore undoes: "slim-cp eviction list" names the way back`)
	}
	if from, to := authOf(present.fleet), authOf(t.fleet); from != NoAuth && from != to {
		lines = append(lines, fmt.Sprintf("it changes registration_auth from %s to %s", from, to))
	}
	if !proto.Equal(present.fleet.GetNames(), t.fleet.GetNames()) {
		if pattern, more := t.rules.AllowsMoreThan(present.rules); more {
			lines = append(lines, "it allows what the rule for "+pattern+" forbids")
		}
	}
	return append(lines, present.guardLossesIn(&after)...)
}

// groupsWithEvictedNodes returns the groups whose present nodes the snapshot t of another cluster evicts.
func (t *tables) groupsWithEvictedNodes(present *tables) []string {
	return slices.DeleteFunc(present.presentGroups(), func(group string) bool {
		return t.ClusterID() == present.ClusterID() ||
			!present.AnyMember(group, func(node *Node) bool { return node.State == NodePresent && t.Evicted(group, node.LocalID) })
	})
}

// guardLossesIn returns how the settings of after let tenants do more than they can now.
func (t *tables) guardLossesIn(after *tables) (lines []string) {
	enforcing := t.guardEnforcingGroups()
	switch {
	case t.Guard() != nil && after.Guard() == nil:
		return []string{"it removes the guard"}
	case len(enforcing) > 0 && len(after.guardEnforcingGroups()) == 0:
		return []string{"it lets the guard only report"}
	case len(enforcing) == 0:
		if t.HasSidecars() && t.unguardedIn(after) != nil {
			lines = append(lines, "it brings back segments without a guard")
		}
		return lines
	}
	if added := withoutGroups(after.guardEnforcingGroups(), enforcing); len(added) > 0 {
		lines = append(lines, "it lets the guard trust "+formatGroups(added))
	}
	if dropped := withoutGroups(enforcing, after.guardEnforcingGroups()); len(dropped) > 0 {
		lines = append(lines, "it turns the guard off at "+formatGroups(dropped))
	}
	if pair := t.groupsJoinedIn(after); pair != nil {
		lines = append(lines, "it puts the tenants "+strings.Join(pair, " and ")+" into one segment")
	}
	return lines
}

func withoutGroups(groups, others []string) []string {
	return slices.DeleteFunc(slices.Clone(groups), func(group string) bool { return slices.Contains(others, group) })
}

// RestoreWarnings returns what an operator must know of a restore, one line each.
func (i SnapshotInfo) RestoreWarnings() (lines []string) {
	for _, loss := range i.Losses {
		lines = append(lines, "the restore is forced: "+loss)
	}
	if groups := i.SecretsTakenBack; len(groups) > 0 {
		lines = append(lines, "the restore replaces or drops the present secret of "+formatGroups(groups))
	}
	if i.HasUnknownSecrets {
		lines = append(lines, "this cluster cannot know which secrets were replaced after the snapshot: whoever has an older one can register again, "+
			`and a site with a newer one is refused. Set each such secret again with "slim-cp group add GROUP --secret-file FILE --force", `+
			`from the file "secret" of its site, or with "slim-cp topology apply" if your file holds it`)
	}
	return lines
}
