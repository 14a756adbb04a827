package clusterfiles

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

const (
	roleAdmin    = "admin"
	roleOperator = "operator"
	roleReader   = "reader"
	// roleNone is recorded in the inventory for an operator who had no role in an edited replica file.
	roleNone = "none"

	everybody = "*"
)

// rolesByRank lists the roles from the most to the least privileged.
var rolesByRank = []string{roleAdmin, roleOperator, roleReader}

// Grant lists who has one role at the replicas.
type Grant struct {
	Role      string
	Names     []string
	HasClaims bool // true if tokens with certain claims have the role too
}

// handwrittenRoles are the roles that the user has written by hand, in the shared settings or in edited replica files.
type handwrittenRoles struct {
	// shared are the roles that the shared settings give to the generated listener.
	shared []Grant
	// edited are the settings of the replicas' edited files.
	edited []*yaml.Node
}

// lowestRole returns the lowest role that an operator has in any edited replica file, or roleAdmin if
// no file was edited.
func (o handwrittenRoles) lowestRole(name string) string {
	least := roleAdmin
	for _, settings := range o.edited {
		if role := roleOf(settings, name); outranks(least, role) {
			least = role
		}
	}
	return cmp.Or(least, roleNone)
}

// outranks reports whether a role may do more than another. Either may be "".
func outranks(role, other string) bool {
	ranks := append(slices.Clone(rolesByRank), "")
	return slices.Index(ranks, role) < slices.Index(ranks, other)
}

// assignRoles records in the inventory the roles that a request asks for.
//
// Without roles, every certificate of the operators' CA has the role admin, even one that was issued by
// hand. Listing any role locks such certificates out, so a directory gets roles only when a request
// needs them. The existing operators then keep their access, which is the role admin unless the user
// has written roles. An operator whom the shared settings list gets no role in the inventory. Otherwise
// the operator would regain that role when deleted from the shared settings.
func (v *inventory) assignRoles(request Request, own handwrittenRoles, c *inventoryChange) {
	if v.Roles == nil {
		// A cluster of pods always gets roles: "helm rollback" can restore any earlier values, so no
		// values may ever make everybody an administrator.
		if len(request.Readers)+len(request.Operators)+len(c.removedOperators)+len(own.shared) == 0 && v.Kubernetes == nil {
			return
		}
		v.Roles = map[string]string{}
		if len(own.shared) == 0 {
			for _, name := range v.Operators {
				v.Roles[name] = own.lowestRole(name)
			}
		}
	}
	for _, name := range request.Admins {
		v.Roles[name] = roleAdmin
	}
	for _, name := range slices.Concat(request.Operators, request.Readers) {
		role := request.lowerRoleOf(name)
		if v.Roles[name] != role || !v.everHadFolder(name) {
			c.newNonAdmins = append(c.newNonAdmins, name)
		}
		v.Roles[name] = role
	}
	maps.DeleteFunc(v.Roles, func(name, _ string) bool {
		listed := slices.ContainsFunc(own.shared, func(grant Grant) bool { return slices.Contains(grant.Names, name) })
		return listed || slices.Contains(c.removedOperators, name)
	})
}

// lowerRoleOf returns the role of a name among the request's operators and readers.
func (r *Request) lowerRoleOf(name string) string {
	if slices.Contains(r.Operators, name) {
		return roleOperator
	}
	return roleReader
}

// sharedRoles returns the roles that the shared settings give to the generated listener.
func (s sources) sharedRoles() []Grant {
	if s.shared == nil {
		return nil
	}
	endpoint := &yaml.Node{Kind: yaml.ScalarNode, Value: "0.0.0.0:" + defaultPorts["northbound"]}
	listeners := northboundListeners(merge(nestUnderPath(endpoint, "northbound", "endpoint"), s.shared))
	if len(listeners) == 0 {
		return nil
	}
	return grantsOf(listeners[0])
}

// addRoles writes the inventory's roles into a replica's settings.
func (v *inventory) addRoles(settings *yaml.Node) {
	listeners := northboundListeners(settings)
	if v.Roles == nil || len(listeners) == 0 {
		return
	}
	for _, role := range rolesByRank {
		names := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
		for _, name := range v.Operators {
			if v.Roles[name] == role {
				names.Content = append(names.Content, &yaml.Node{Kind: yaml.ScalarNode, Style: yaml.DoubleQuotedStyle, Value: name})
			}
		}
		// If the user's value is not a list, leave it, so that the check of the settings reports it.
		if own := lookUp(listeners[0], "roles", role, "names"); len(names.Content) > 0 && (own == nil || own.Kind == yaml.SequenceNode) {
			merge(listeners[0], nestUnderPath(names, "roles", role, "names"))
		}
	}
	// Copy the roles to each further listener that trusts the operators' CA and has no roles. It would
	// otherwise make every reader an administrator.
	for _, listener := range listeners[1:] {
		if roles := lookUp(listeners[0], "roles"); roles != nil && trustsOperators(listener) && lookUp(listener, "roles") == nil {
			merge(listener, nestUnderPath(roles, "roles"))
		}
	}
}

// northboundListeners returns the northbound listeners of a replica's settings. The first is the generated one.
func northboundListeners(settings *yaml.Node) []*yaml.Node {
	return listItems(lookUp(settings, "northbound"))
}

// trustsOperators reports whether a listener names the file of the operators' CA.
func trustsOperators(listener *yaml.Node) bool {
	named := textAt(listener, "tls", "client_ca", "path") + textAt(listener, "tls", "client_ca", "data")
	return strings.Contains(named, operatorCAName+".pem")
}

// mayAdmitOperators reports whether an operator's certificate alone may be enough to authenticate at a
// listener. Any file of client CAs may include the operators' CA.
func mayAdmitOperators(listener *yaml.Node) bool {
	kind := textAt(listener, "tls", "client_ca", "type")
	return (kind == "file" || kind == "pem") && authType(listener) == ""
}

func authType(listener *yaml.Node) string {
	return strings.TrimPrefix(textAt(listener, "auth", "type"), "none")
}

func grantsOf(listener *yaml.Node) (grants []Grant) {
	for _, role := range rolesByRank {
		grant := Grant{Role: role, HasClaims: lookUp(listener, "roles", role, "claims") != nil}
		for _, name := range listItems(lookUp(listener, "roles", role, "names")) {
			grant.Names = append(grant.Names, name.Value)
		}
		if len(grant.Names) > 0 || grant.HasClaims {
			grants = append(grants, grant)
		}
	}
	return grants
}

// roleOf returns the highest role that an operator's certificate has at any listener, "" if it has none.
func roleOf(settings *yaml.Node, name string) string {
	for _, role := range rolesByRank {
		for i, listener := range northboundListeners(settings) {
			if i > 0 && !mayAdmitOperators(listener) {
				continue
			}
			grants := grantsOf(listener)
			if len(grants) == 0 {
				return roleAdmin
			}
			if slices.ContainsFunc(grants, func(g Grant) bool { return g.Role == role && g.includes(name) }) {
				return role
			}
		}
	}
	return ""
}

func (g Grant) includes(name string) bool {
	return slices.Contains(g.Names, name) || slices.Contains(g.Names, everybody)
}

// accessFingerprint returns the authentication type and the roles of each northbound listener that
// requires credentials, in a form that can be compared between two files. The order of names and
// listeners, and the paths of files, make no difference.
func accessFingerprint(settings *yaml.Node) []string {
	var all []string
	for _, listener := range northboundListeners(settings) {
		auth := authType(listener)
		if auth == "" && lookUp(listener, "tls", "client_ca") == nil {
			continue
		}
		roles := flatten(lookUp(listener, "roles"))
		for key := range roles {
			roles[key] = slices.Compact(slices.Sorted(slices.Values(roles[key])))
		}
		all = append(all, fmt.Sprintf("%q %q", auth, roles))
	}
	return slices.Compact(slices.Sorted(slices.Values(all)))
}

// clientCAs describes whose certificates the northbound listeners accept.
func clientCAs(settings *yaml.Node) (all []string) {
	for _, listener := range northboundListeners(settings) {
		if source := lookUp(listener, "tls", "client_ca"); source != nil {
			all = append(all, fmt.Sprint(flatten(source)))
		}
	}
	return union(all)
}
