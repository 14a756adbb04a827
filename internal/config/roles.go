package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/internal/files/input"
)

func roles(to *map[string]Role) decodeFunc {
	return func(v value) {
		found := map[string]Role{}
		known := fields{}
		for _, name := range []string{"admin", "operator", "reader"} {
			known[name] = func(v value) {
				var role Role
				o := v.decodeStrictMap(fields{"names": roleNames(&role.Names), "claims": roleClaims(&role.Claims)})
				if o.isMap && len(role.Names) == 0 && len(role.Claims) == 0 {
					v.Fail("nobody has this role: accepted: names: [NAME], claims: {CLAIM: [VALUE]}")
				}
				found[name] = role
			}
		}
		if o := v.decodeStrictMap(known); o.isMap && len(o.keys) == 0 {
			v.Fail("no roles: accepted: " + strings.Join(slices.Sorted(maps.Keys(known)), ", "))
		}
		*to = found
	}
}

// roleNames decodes a list of caller names. It rejects an empty name, which no authenticated caller has.
func roleNames(to *[]string) decodeFunc {
	return listOf(to, "a list of names", func(name *string) decodeFunc { return nonEmptyStr(name, "a name") })
}

func roleClaims(to *map[string][]string) decodeFunc {
	return func(v value) {
		o := v.readObject()
		v.Problems = append(v.Problems, o.syntaxProblems...)
		claims := make(map[string][]string, len(o.keys))
		for _, claim := range o.keyOrder {
			var values []string
			roleNames(&values)(o.keys[claim])
			claims[claim] = values
		}
		*to = claims
	}
}

// checkRoles rejects roles that no caller could obtain, and warns if credentials would be sent in plaintext.
func (o object) checkRoles(l Listener) {
	proves := l.Auth.Type != AuthNone || l.TLS.ClientCA.Type != SourceNone && !l.TLS.Insecure || l.Endpoint.Network == "unix"
	for _, name := range slices.Sorted(maps.Keys(l.Roles)) {
		role := l.Roles[name]
		if len(role.Claims) > 0 && proves && (l.Auth.Type == AuthNone || l.Auth.Type == AuthSPIRE) {
			o.keys["roles"].Warn("the claims of " + name + " never match: only callers by jwt or oidc have claims")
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
		o.keys["auth"].Warn("passwords and tokens are sent in plaintext: use tls")
	}
	switch {
	case len(l.Roles) > 0 && l.AllowAnonymousAdmin:
		o.failAt("allow_anonymous_admin", "roles say who has the role admin: accepted: one of roles, allow_anonymous_admin")
	case len(l.Roles) > 0 && !proves && o.has("endpoint"):
		o.failAt("roles", fmt.Sprintf("callers prove nothing on this listener: accepted: with %s or %s", input.KeyPath(o.Path, "auth"), input.KeyPath(o.Path, "tls.client_ca")))
	case l.AllowAnonymousAdmin && l.Auth.Type != AuthNone:
		o.failAt("allow_anonymous_admin", "there are no anonymous callers on a listener with auth: accepted: roles")
	}
}
