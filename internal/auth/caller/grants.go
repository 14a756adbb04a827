package caller

import "slices"

// Everybody stands for all names in a Grant.
const Everybody = "*"

// Grant gives a role to the callers that match any one of its names or claim values.
type Grant struct {
	Role  Role
	Names []string // authenticated names, or Everybody
	// Claims maps a token's claim to the values that grant the role.
	Claims map[string][]string
}

// Grants lists the role grants of a listener.
type Grants []Grant

// RoleOf returns the highest role that a caller is given, NoRole if there is none.
func (g Grants) RoleOf(c Caller) Role {
	role := NoRole
	for _, grant := range g {
		if grant.Role > role && grant.matches(c) {
			role = grant.Role
		}
	}
	return role
}

func (g Grant) matches(c Caller) bool {
	for claim, accepted := range g.Claims {
		if slices.ContainsFunc(c.Claims[claim], func(value string) bool { return slices.Contains(accepted, value) }) {
			return true
		}
	}
	return slices.ContainsFunc(g.Names, func(name string) bool { return name == Everybody || slices.Contains(c.Names, name) })
}
