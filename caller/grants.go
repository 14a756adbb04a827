package caller

import "slices"

// Everybody stands for all names in a Grant.
const Everybody = "*"

// Grant gives a role to callers by their names and claims. Any one of them is enough.
type Grant struct {
	Role  Role
	Names []string // as proved, or Everybody
	// Claims are values of a token's claims.
	Claims map[string][]string
}

// Grants are those of a listener.
type Grants []Grant

// RoleOf returns the highest role that a caller is given, NoRole if there is none.
func (g Grants) RoleOf(c Caller) Role {
	role := NoRole
	for _, grant := range g {
		if grant.Role > role && grant.names(c) {
			role = grant.Role
		}
	}
	return role
}

func (g Grant) names(c Caller) bool {
	for claim, accepted := range g.Claims {
		if slices.ContainsFunc(c.Claims[claim], func(value string) bool { return slices.Contains(accepted, value) }) {
			return true
		}
	}
	return slices.ContainsFunc(g.Names, func(name string) bool { return name == Everybody || slices.Contains(c.Names, name) })
}
