package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/internal/input"
)

// rolesOfCallers are the keys of a northbound listener about what its callers may do.
func rolesOfCallers(l *Listener) fields {
	return fields{
		"roles":                 optional(roles(&l.Roles)),
		"allow_anonymous_admin": boolean(&l.AllowAnonymousAdmin),
	}
}

func roles(to *map[string]Role) decode {
	return func(v value) {
		found := map[string]Role{}
		table := fields{}
		for _, name := range []string{"admin", "operator", "reader"} {
			table[name] = func(v value) {
				var role Role
				o := v.strictObject(fields{"names": roleNames(&role.Names), "claims": roleClaims(&role.Claims)})
				if o.valid && len(role.Names) == 0 && len(role.Claims) == 0 {
					v.fail("nobody has this role: accepted: names: [NAME], claims: {CLAIM: [VALUE]}")
				}
				found[name] = role
			}
		}
		if o := v.strictObject(table); o.valid && len(o.keys) == 0 {
			v.fail("no roles: accepted: " + strings.Join(slices.Sorted(maps.Keys(table)), ", "))
		}
		*to = found
	}
}

// roleNames decodes a list of names, none of them empty: nobody proves an empty one.
func roleNames(to *[]string) decode {
	return listOf(to, "a list of names", func(name *string) decode { return str(name, "a name") })
}

func roleClaims(to *map[string][]string) decode {
	return func(v value) {
		o := v.readObject()
		v.problems = append(v.problems, o.faults...)
		claims := make(map[string][]string, len(o.keys))
		for _, claim := range o.order {
			var values []string
			roleNames(&values)(o.keys[claim])
			claims[claim] = values
		}
		*to = claims
	}
}

// checkRoles refuses roles that nobody could get, and warns about passwords that everybody
// on the way could read.
func (o object) checkRoles(l Listener) {
	proves := l.Auth.Type != AuthNone || l.TLS.ClientCA.Type != SourceNone && !l.TLS.Insecure || l.Endpoint.Network == "unix"
	for _, name := range slices.Sorted(maps.Keys(l.Roles)) {
		role := l.Roles[name]
		if len(role.Claims) > 0 && proves && (l.Auth.Type == AuthNone || l.Auth.Type == AuthSPIRE) {
			o.keys["roles"].warn("the claims of " + name + " never match: only callers by jwt or oidc have claims")
		}
		if l.Auth.Type != AuthBasic {
			continue
		}
		if len(role.Claims) > 0 {
			o.failAt("roles."+name+".claims", "users have no claims: accepted: names")
		}
		for _, user := range role.Names {
			if _, known := l.Auth.Users[user]; !known && user != "*" {
				o.failAt("roles."+name+".names", fmt.Sprintf("%q is no user of auth: accepted: its users, or \"*\"", user))
			}
		}
	}
	if l.Auth.Type != AuthNone && l.TLS.Insecure && l.Endpoint.Network == "tcp" && !l.Endpoint.OnLoopback() {
		o.keys["auth"].warn("passwords and tokens are sent in plaintext: use tls")
	}
	switch {
	case len(l.Roles) > 0 && l.AllowAnonymousAdmin:
		o.failAt("allow_anonymous_admin", "roles say who has the role admin: accepted: one of roles, allow_anonymous_admin")
	case len(l.Roles) > 0 && !proves && o.has("endpoint"):
		o.failAt("roles", fmt.Sprintf("callers prove nothing on this listener: accepted: with %s or %s", input.KeyPath(o.path, "auth"), input.KeyPath(o.path, "tls.client_ca")))
	case l.AllowAnonymousAdmin && l.Auth.Type != AuthNone:
		o.failAt("allow_anonymous_admin", "there are no anonymous callers on a listener with auth: accepted: roles")
	}
}
