package config

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// securitySection describes a section that protects a port. If its key is misspelled or at the wrong
// depth, the port stays unprotected.
type securitySection struct {
	keyNames []string // the names that people may write for the section's key
	// listenerKeyNames are keys that suggest this section only when they appear directly in a listener.
	listenerKeyNames []string
	typeValues       []string // values of "type" that identify the section under any key
	correctPath      string   // the key path where the section belongs
	// isMissing reports whether the configuration lacks the section that a misplaced key at the given
	// path was probably meant to be.
	isMissing func(c *Config, path string) bool
}

var securitySections = []securitySection{
	{
		keyNames: []string{"registration_auth", "registration", "registration_authentication"}, typeValues: []string{"shared_secret"},
		correctPath: "topology.registration_auth",
		isMissing:   func(c *Config, _ string) bool { return c.RegistrationAuth.Type == RegistrationNone },
	},
	{
		keyNames:         []string{"auth", "authn", "authentication", "basic_auth", "jwt", "oidc"},
		listenerKeyNames: []string{"basic", "users", "username", "password", "issuer_url", "claims"},
		typeValues:       []string{"basic", "jwt", "oidc"},
		correctPath:      anyListener + ".auth",
		isMissing:        anyListenerLacks(func(l Listener) bool { return l.Auth.Type == AuthNone }),
	},
	{
		keyNames: []string{"roles", "authz", "authorization", "rbac"}, correctPath: "northbound.roles",
		isMissing: func(c *Config, path string) bool {
			return anyListenerLacks(func(l Listener) bool { return len(l.Roles) == 0 })(&Config{Northbound: c.Northbound}, path)
		},
	},
	{
		keyNames: []string{"client_ca", "mtls"}, correctPath: anyListener + ".tls.client_ca",
		isMissing: anyListenerLacks(func(l Listener) bool { return l.TLS.ClientCA.Type == SourceNone }),
	},
	{keyNames: []string{"tls"}, correctPath: anyListener + ".tls", isMissing: anyListenerLacks(func(l Listener) bool { return l.TLS.Insecure })},
	{
		keyNames: []string{"peer_identity"}, correctPath: "cluster.tls.peer_identity",
		isMissing: func(c *Config, _ string) bool {
			return c.Cluster != nil && c.Cluster.PeerIdentity.Mode != IdentityRequire
		},
	},
}

// anyListenerLacks returns a function that reports whether the listener with a misplaced key lacks a
// security section, as judged by lacks. If the key's path is in no listener, the function checks all
// listeners.
func anyListenerLacks(lacks func(Listener) bool) func(*Config, string) bool {
	return func(c *Config, path string) bool {
		all := slices.Concat(c.Northbound, c.Southbound)
		if at := slices.IndexFunc(all, func(l Listener) bool { return inSection(path, l.Key) }); at >= 0 {
			return lacks(all[at])
		}
		return slices.ContainsFunc(all, lacks)
	}
}

// misplacedKey is an unknown key that looks like a security section.
type misplacedKey struct {
	value
	securitySection
}

// securitySectionMeantBy returns the security section that an unknown key of this map resembles, or
// contains at any depth.
func (v value) securitySectionMeantBy(key string, node *yaml.Node) (securitySection, bool) {
	// Skip top-level sections with a YAML anchor, which exist to be reused, and "services", which
	// belongs to a node's file.
	if node.Anchor != "" && v.Path == "" || strings.HasPrefix(key, "x-") || key == "services" || isEmptyOrDisabled(node) {
		return securitySection{}, false
	}
	if p, ok := securitySectionBelow(key, node); ok {
		return p, true
	}
	if section := listIndex.ReplaceAllString(v.Path, ""); section != "northbound" && section != "southbound" {
		return findSecuritySection(func(p securitySection) bool { return v.Path == "" && p.matchesKey(key) })
	}
	return findSecuritySection(func(p securitySection) bool {
		names := fields{}
		for _, name := range p.keyNames {
			names[name] = ignore
		}
		return closestKey(key, names) != "" || slices.Contains(p.listenerKeyNames, key)
	})
}

// securitySectionBelow searches a YAML subtree for the key name or the type of a security section.
func securitySectionBelow(key string, node *yaml.Node) (securitySection, bool) {
	if node.Kind == yaml.ScalarNode || isEmptyOrDisabled(node) {
		return findSecuritySection(func(p securitySection) bool { return key == "type" && slices.Contains(p.typeValues, node.Value) })
	}
	p, ok := findSecuritySection(func(p securitySection) bool { return p.matchesKey(key) })
	for i := 0; !ok && i < len(node.Content); i++ {
		if node.Kind == yaml.SequenceNode {
			p, ok = securitySectionBelow("", node.Content[i])
		} else if i%2 == 1 {
			p, ok = securitySectionBelow(node.Content[i-1].Value, node.Content[i])
		}
	}
	return p, ok
}

func findSecuritySection(is func(securitySection) bool) (securitySection, bool) {
	if at := slices.IndexFunc(securitySections, is); at >= 0 {
		return securitySections[at], true
	}
	return securitySection{}, false
}

// matchesKey reports whether a key, or a part of a dotted key, is one of the section's names.
func (p securitySection) matchesKey(key string) bool {
	parts := strings.Split(normalizeKey(key), ".")
	return slices.ContainsFunc(p.keyNames, func(name string) bool { return slices.Contains(parts, normalizeKey(name)) })
}

// isEmptyOrDisabled reports whether a value would leave a port unprotected even at the correct path,
// such as null, false or type: none.
func isEmptyOrDisabled(node *yaml.Node) bool {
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

// correctPathHint returns the end of a message that names where the section belongs, for a misplaced
// key at the given path.
func (p securitySection) correctPathHint(path string) string {
	rest, ofListener := strings.CutPrefix(p.correctPath, anyListener)
	switch top, _, _ := strings.Cut(path, "."); {
	case !ofListener:
		return "; it belongs at " + p.correctPath
	case strings.HasPrefix(top, "northbound") && top != path, strings.HasPrefix(top, "southbound") && top != path:
		return "; it belongs at " + top + rest
	}
	return "; it belongs at northbound" + rest + " or southbound" + rest
}

// reportMisplacedKeys reports each unknown key that looks like a misspelled or misplaced security
// section: as an error if a port is left unprotected, otherwise as a warning. The whole file must be
// decoded first.
func (d *decoder) reportMisplacedKeys(c *Config) {
	for _, m := range d.misplacedKeys {
		if m.isMissing(c, m.Path) {
			m.Fail("unknown key, without which a port is unprotected" + m.correctPathHint(m.Path))
		} else {
			m.Warn("unknown key, ignored" + m.correctPathHint(m.Path))
		}
	}
}
