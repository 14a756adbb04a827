package config

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// protection is a section that closes a port. If its key is misspelled or at the wrong depth,
// the port stays open.
type protection struct {
	names []string // of its key, as people write it
	// inListener are names that mean it only directly in a listener.
	inListener []string
	types      []string // values of "type" that give it away under any name
	place      string   // where it belongs
	// lacking reports whether it is missing where a key below a path may have been meant for.
	lacking func(c *Config, path string) bool
}

var protections = []protection{
	{
		names: []string{"registration_auth", "registration", "registration_authentication"}, types: []string{"shared_secret"},
		place:   "topology.registration_auth",
		lacking: func(c *Config, _ string) bool { return c.RegistrationAuth.Type == RegistrationNone },
	},
	{
		names:      []string{"auth", "authn", "authentication", "basic_auth", "jwt", "oidc"},
		inListener: []string{"basic", "users", "username", "password", "issuer_url", "claims"},
		types:      []string{"basic", "jwt", "oidc"},
		place:      anyListener + ".auth",
		lacking:    someListener(func(l Listener) bool { return l.Auth.Type == AuthNone }),
	},
	{
		names: []string{"roles", "authz", "authorization", "rbac"}, place: "northbound.roles",
		lacking: func(c *Config, path string) bool {
			return someListener(func(l Listener) bool { return len(l.Roles) == 0 })(&Config{Northbound: c.Northbound}, path)
		},
	},
	{
		names: []string{"client_ca", "mtls"}, place: anyListener + ".tls.client_ca",
		lacking: someListener(func(l Listener) bool { return l.TLS.ClientCA.Type == SourceNone }),
	},
	{names: []string{"tls"}, place: anyListener + ".tls", lacking: someListener(func(l Listener) bool { return l.TLS.Insecure })},
	{
		names: []string{"peer_identity"}, place: "cluster.tls.peer_identity",
		lacking: func(c *Config, _ string) bool {
			return c.Cluster != nil && c.Cluster.PeerIdentity.Mode != IdentityRequire
		},
	},
}

// someListener asks the listener that a path lies in, or else all of them.
func someListener(lacks func(Listener) bool) func(*Config, string) bool {
	return func(c *Config, path string) bool {
		all := slices.Concat(c.Northbound, c.Southbound)
		if at := slices.IndexFunc(all, func(l Listener) bool { return within(path, l.Key) }); at >= 0 {
			return lacks(all[at])
		}
		return slices.ContainsFunc(all, lacks)
	}
}

// misplaced is an unknown key that seems to be a protection.
type misplaced struct {
	value
	protection
}

// protectionIn returns the protection that an unknown key of this map is, or holds at any depth.
func (v value) protectionIn(key string, node *yaml.Node) (protection, bool) {
	// A section with an anchor is there to be used elsewhere, and services is a node's own.
	if node.Anchor != "" && v.path == "" || strings.HasPrefix(key, "x-") || key == "services" || asksForNothing(node) {
		return protection{}, false
	}
	if p, ok := protectionBelow(key, node); ok {
		return p, true
	}
	if section := listIndex.ReplaceAllString(v.path, ""); section != "northbound" && section != "southbound" {
		return findProtection(func(p protection) bool { return v.path == "" && p.isNamed(key) })
	}
	return findProtection(func(p protection) bool {
		names := fields{}
		for _, name := range p.names {
			names[name] = ignore
		}
		return similar(key, names) != "" || slices.Contains(p.inListener, key)
	})
}

// protectionBelow looks for a section with the name or the type of a protection.
func protectionBelow(key string, node *yaml.Node) (protection, bool) {
	if node.Kind == yaml.ScalarNode || asksForNothing(node) {
		return findProtection(func(p protection) bool { return key == "type" && slices.Contains(p.types, node.Value) })
	}
	p, ok := findProtection(func(p protection) bool { return p.isNamed(key) })
	for i := 0; !ok && i < len(node.Content); i++ {
		if node.Kind == yaml.SequenceNode {
			p, ok = protectionBelow("", node.Content[i])
		} else if i%2 == 1 {
			p, ok = protectionBelow(node.Content[i-1].Value, node.Content[i])
		}
	}
	return p, ok
}

func findProtection(is func(protection) bool) (protection, bool) {
	if at := slices.IndexFunc(protections, is); at >= 0 {
		return protections[at], true
	}
	return protection{}, false
}

// isNamed reports whether a key, or a part of a dotted one, is a name of the protection.
func (p protection) isNamed(key string) bool {
	parts := strings.Split(plainKey(key), ".")
	return slices.ContainsFunc(p.names, func(name string) bool { return slices.Contains(parts, plainKey(name)) })
}

// asksForNothing reports whether a value would leave a port open in the right place too.
func asksForNothing(node *yaml.Node) bool {
	if node.Kind == yaml.ScalarNode {
		return node.ShortTag() == "!!null" || node.Value == "false" || node.Value == "none"
	}
	for i := 0; node.Kind == yaml.MappingNode && i+1 < len(node.Content); i += 2 {
		if pair := node.Content[i].Value + ": " + node.Content[i+1].Value; pair == "type: none" || pair == "insecure: true" || pair == "enabled: false" {
			return true
		}
	}
	return len(node.Content) == 0
}

// hint names the right place of a protection whose key stands at a path.
func (p protection) hint(path string) string {
	rest, ofListener := strings.CutPrefix(p.place, anyListener)
	switch top, _, _ := strings.Cut(path, "."); {
	case !ofListener:
		return "; it belongs at " + p.place
	case strings.HasPrefix(top, "northbound") && top != path, strings.HasPrefix(top, "southbound") && top != path:
		return "; it belongs at " + top + rest
	}
	return "; it belongs at northbound" + rest + " or southbound" + rest
}

// judgeMisplaced refuses the keys without which a port is open. It needs the whole file.
func (d *decoder) judgeMisplaced(c *Config) {
	for _, m := range d.misplaced {
		if m.lacking(c, m.path) {
			m.fail("unknown key, without which a port is unprotected" + m.hint(m.path))
		} else {
			m.warn("unknown key, ignored" + m.hint(m.path))
		}
	}
}
