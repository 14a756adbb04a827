package clusterfiles

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/internal/input"
)

const (
	roleAdmin    = "admin"
	roleOperator = "operator"
	roleReader   = "reader"
	everybody    = "*"
)

// rolesByRank begins with the role that may do most.
var rolesByRank = []string{roleAdmin, roleOperator, roleReader}

// Grant says who has a role at the replicas.
type Grant struct {
	Role   string
	Names  []string
	Claims bool // Tokens with certain claims have the role too.
}

// giveRoles records the roles that a request asks for.
//
// Without roles every certificate of the operators' CA is an administrator's, also one that was issued by
// hand, and any roles lock those out. So a directory gets roles only when a request needs them. All its
// operators then stay administrators, unless the shared settings have roles: those may have been moved
// there from edited files, and say who is only a reader.
func (v *inventory) giveRoles(request Request, sharedRoles bool, c *change) {
	needed := len(request.Readers) > 0 || len(c.removedOperators) > 0
	if v.Roles == nil {
		if !needed && !sharedRoles {
			return
		}
		v.Roles = map[string]string{}
		if !sharedRoles {
			request.Operators = v.Operators
		}
	}
	for _, name := range request.Readers {
		if v.Roles[name] != roleReader {
			c.newReaders = append(c.newReaders, name)
		}
	}
	for _, name := range request.Operators {
		v.Roles[name] = roleAdmin
	}
	for _, name := range request.Readers {
		v.Roles[name] = roleReader
	}
	for _, name := range c.removedOperators {
		delete(v.Roles, name)
	}
}

// hasRoles reports whether the shared settings give roles to the generated listener.
func (s sources) hasRoles() bool {
	if s.shared == nil {
		return false
	}
	endpoint := &yaml.Node{Kind: yaml.ScalarNode, Value: "0.0.0.0:" + defaultPorts["northbound"]}
	listeners := northbound(merge(nest(endpoint, "northbound", "endpoint"), s.shared))
	return len(listeners) > 0 && len(grantsOf(listeners[0])) > 0
}

// addRoles writes// addRoles writes the inventory's roles into a replica's settings. A name that the shared settings have
// under some role gets no other.
func (v *inventory) addRoles(settings *yaml.Node) {
	listeners := northbound(settings)
	if v.Roles == nil || len(listeners) == 0 {
		return
	}
	named := map[string]bool{}
	for _, grant := range grantsOf(listeners[0]) {
		for _, name := range grant.Names {
			named[name] = true
		}
	}
	for _, role := range rolesByRank {
		names := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
		for _, name := range v.Operators {
			if v.Roles[name] == role && !named[name] {
				names.Content = append(names.Content, &yaml.Node{Kind: yaml.ScalarNode, Style: yaml.DoubleQuotedStyle, Value: name})
			}
		}
		if len(names.Content) > 0 {
			merge(listeners[0], nest(names, "roles", role, "names"))
		}
	}
	// Without roles of its own, a further listener would make every reader an administrator.
	for _, listener := range listeners[1:] {
		if roles := lookUp(listeners[0], "roles"); roles != nil && trustsOperators(listener) && lookUp(listener, "roles") == nil {
			merge(listener, nest(roles, "roles"))
		}
	}
}

// northbound returns the northbound listeners of a replica's settings. The first is the generated one.
func northbound(settings *yaml.Node) []*yaml.Node { return items(lookUp(settings, "northbound")) }

func trustsOperators(listener *yaml.Node) bool {
	return strings.HasSuffix(textAt(listener, "tls", "client_ca", "path"), "/"+operatorCAName+".pem")
}

func grantsOf(listener *yaml.Node) (grants []Grant) {
	for _, role := range rolesByRank {
		grant := Grant{Role: role, Claims: lookUp(listener, "roles", role, "claims") != nil}
		for _, name := range items(lookUp(listener, "roles", role, "names")) {
			grant.Names = append(grant.Names, name.Value)
		}
		if len(grant.Names) > 0 || grant.Claims {
			grants = append(grants, grant)
		}
	}
	return grants
}

// roleOf returns the highest role that an operator's certificate has at any listener, "" if it has none.
func roleOf(settings *yaml.Node, name string) string {
	for _, role := range rolesByRank {
		for i, listener := range northbound(settings) {
			if i > 0 && !trustsOperators(listener) {
				continue
			}
			grants := grantsOf(listener)
			if len(grants) == 0 {
				return roleAdmin
			}
			if slices.ContainsFunc(grants, func(g Grant) bool { return g.Role == role && g.has(name) }) {
				return role
			}
		}
	}
	return ""
}

func (g Grant) has(name string) bool {
	return slices.Contains(g.Names, name) || slices.Contains(g.Names, everybody)
}

// access describes who gets in at the listeners that ask for credentials, so that two files can be compared.
// The order of names and listeners, and the paths of files, make no difference.
func access(settings *yaml.Node) []string {
	var all []string
	for _, listener := range northbound(settings) {
		auth := strings.TrimPrefix(textAt(listener, "auth", "type"), "none")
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

// checkRoles refuses settings in which somebody has another role than the request says, since the shared
// settings have the last word.
func (d *directory) checkRoles(settings *yaml.Node, request Request, c change) error {
	if d.inventory.Roles == nil {
		return nil
	}
	shared, listeners := d.path(SettingsFile), northbound(settings)
	// Roles that have vanished from the shared settings must not make everybody an administrator.
	vanished := len(listeners) == 0 || len(grantsOf(listeners[0])) == 0
	var without []string
	for _, name := range d.inventory.Operators {
		if vanished || roleOf(settings, name) == "" {
			without = append(without, name)
		}
	}
	if len(without) > 0 {
		return fmt.Errorf("no role is given to %s: name each with --operator, --reader or --remove, or under northbound.roles in %s",
			strings.Join(without, ", "), shared)
	}
	if len(listeners) == 1 && lookUp(listeners[0], "roles", roleAdmin) == nil {
		return errors.New("no administrator would be left: add one with --operator")
	}
	for _, name := range request.Readers {
		if role := roleOf(settings, name); role != roleReader {
			return fmt.Errorf("%s cannot become a reader: northbound.roles in %s gives that name the role %s", name, shared, role)
		}
	}
	for _, name := range c.removedOperators {
		if role := roleOf(settings, name); role != roleOf(settings, everybody) {
			return fmt.Errorf("%s would keep the role %s: take that name out of northbound.roles in %s first", name, role, shared)
		}
	}
	for _, name := range d.inventory.formerOperators() {
		if role := roleOf(settings, name); role != "" {
			d.warnf("%s was removed, but still has the role %s: see northbound.roles in %s", name, role, shared)
		}
	}
	return nil
}

// formerOperators returns those who had a folder, and so may still have a valid certificate.
func (v *inventory) formerOperators() (names []string) {
	for _, file := range slices.Sorted(maps.Keys(v.Digests)) {
		name := strings.TrimSuffix(strings.TrimPrefix(file, OperatorFolder("")), "/"+ContextsFile)
		if v.hasIssued(name) && !slices.Contains(v.Operators, name) {
			names = append(names, name)
		}
	}
	return names
}

// warnOfOtherName warns of an operator's own certificate that the roles do not know, since they go by
// the names in a certificate and not by its folder.
func (d *directory) warnOfOtherName(ctx context.Context, operator string, settings *yaml.Node) {
	present, edited, _ := d.inspect(ctx, OperatorFolder(operator)+"/operator.pem") // updateLeaf has reported an error.
	chain, _ := input.Certificates(present.content)
	if !edited || len(chain) == 0 {
		return
	}
	leaf := chain[0]
	names := slices.Concat([]string{leaf.Subject.CommonName}, leaf.DNSNames, leaf.EmailAddresses)
	for _, uri := range leaf.URIs {
		names = append(names, uri.String())
	}
	if !slices.ContainsFunc(names, func(name string) bool { return roleOf(settings, name) != "" }) {
		d.warnf("%s is for %.80q, who has no role: add that name to northbound.roles in %s", d.path(present.name), names[0], SettingsFile)
	}
}
