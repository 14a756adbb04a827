package fsm

import (
	"slices"
	"strings"
)

// This file finds what a change does to the authentication of nodes, and to the guard.

func (c *comparison) compareProtection() {
	c.compareAuthentication()
	switch {
	case c.before.fleet == c.after.fleet && c.before.graph == c.after.graph:
	case c.before.Guard() != nil && c.after.Guard() == nil:
		c.add(GuardRemoved, "the guard")
	case len(c.after.guardEnforcingGroups()) > 0:
		c.compareEnforcedGuard()
	case len(c.before.guardEnforcingGroups()) > 0:
		c.add(GuardWeakened, "lets the guard only report")
	case c.before.HasSidecars() && c.before.UnguardedIn(c.after) != nil:
		c.add(GuardWeakened, "keeps groups apart by segments without a guard")
	}
}

func (c *comparison) compareAuthentication() {
	from, to := authOf(c.before.fleet), authOf(c.after.fleet)
	switch {
	case from == NoAuth:
		return
	case to == NoAuth:
		c.add(AuthRemoved, from+" to "+to)
		return
	case from != to:
		c.add(AuthChanged, from+" to "+to)
	}
	for _, group := range c.before.groupNames() {
		// compareSessions has the groups whose nodes are evicted.
		isEvicted := c.before.hasPresentNode(group) && !c.after.hasPresentNode(group)
		if c.before.groupAuthenticates(group) && !c.after.groupAuthenticates(group) && !isEvicted {
			c.add(GroupLockedOut, group, group)
		}
	}
}

func (t *tables) hasPresentNode(group string) bool {
	record, ok := t.Group(group)
	return ok && record.Present > 0
}

// groupAuthenticates reports whether the nodes of a group must authenticate, and can.
func (t *tables) groupAuthenticates(group string) bool {
	switch authOf(t.fleet) {
	case NoAuth:
		return false
	case SharedSecret:
		_, ok := t.Secret(group)
		return ok
	}
	return true
}

// compareEnforcedGuard finds how a guard that is enforced after the change lets tenants do more.
func (c *comparison) compareEnforcedGuard() {
	was, will := c.before.guardEnforcingGroups(), c.after.guardEnforcingGroups()
	guardedNothing := len(was) > 0 && c.before.TrustsNobody()
	beginsToGuardNothing := c.after.TrustsNobody() && !slices.Equal(was, will) && !guardedNothing
	// Before any groups are linked, the hubs may have yet to join.
	if beginsToGuardNothing && c.before.pairs.len() > 0 {
		c.add(GuardsNothing, strings.Join(will, ", "))
		return
	}
	if len(was) == 0 {
		c.findMisspeltHubs(will)
		return
	}
	for _, group := range withoutGroups(was, will) {
		if c.before.isInUse(group) && len(c.after.graph.Neighbors(group)) > 0 {
			c.add(HubUnguarded, group)
		} else {
			c.add(GuardWeakened, "turns the guard off at group "+group)
		}
	}
	if added := withoutGroups(will, was); len(added) > 0 {
		c.add(GuardWeakened, "lets the guard trust "+formatGroups(added))
	}
	if pair := c.before.groupsJoinedIn(&c.after.tables); pair != nil {
		c.add(GuardWeakened, "puts the tenants "+strings.Join(pair, " and ")+" into one segment")
	}
}

// findMisspeltHubs finds the hubs that the first enforced guard leaves out, while it trusts a group that nobody
// knows. Without that sign, a tenant that relays cannot be told from a hub.
func (c *comparison) findMisspeltHubs(trusted []string) {
	if len(withoutGroups(trusted, c.before.groupNames())) == 0 {
		return
	}
	for _, group := range withoutGroups(c.before.groupsInUse(), trusted) {
		if c.before.hasDialableNode(group) && c.before.graph.Relays(group) {
			c.add(HubUnguarded, group)
		}
	}
}

func withoutGroups(groups, others []string) []string {
	return slices.DeleteFunc(slices.Clone(groups), func(group string) bool { return slices.Contains(others, group) })
}
