package clusterfiles

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/internal/files/input"
	"github.com/slim-cp/slim-cp/internal/text/shell"
)

// checkRoles refuses settings in which somebody has another role than the user intends. That can happen
// because the shared settings override the inventory.
func (d *directory) checkRoles(settings *yaml.Node, request Request, own handwrittenRoles, c inventoryChange) error {
	if d.inventory.Roles == nil {
		for _, name := range d.inventory.formerOperators() {
			if own.lowestRole(name) == roleAdmin {
				d.warnf("%s was removed by an older version, and is still an administrator: use %s again",
					name, shell.Command("--remove %s", name))
			}
		}
		return nil
	}
	if err := d.checkEverybodyHasARole(settings); err != nil {
		return err
	}
	shared := d.path(SettingsFile)
	for _, name := range request.Readers {
		if role := roleOf(settings, name); role != roleReader {
			return fmt.Errorf("%s cannot become a reader: northbound.roles in %s gives that name the role %s", name, shared, role)
		}
	}
	for _, name := range request.Operators {
		if role := roleOf(settings, name); role != roleOperator && d.inventory.Roles[name] != roleAdmin {
			return fmt.Errorf("%s cannot get the role operator: northbound.roles in %s gives that name the role %s", name, shared, role)
		}
	}
	for _, name := range request.Admins {
		// Only warn if the shared settings give a new administrator a lower role, which opens nothing.
		if role := roleOf(settings, name); role != roleAdmin {
			d.warnf("%s is no administrator: northbound.roles in %s gives that name the role %s", name, shared, role)
		}
	}
	for _, name := range d.inventory.formerOperators() {
		switch role := roleOf(settings, name); {
		case role == "":
		case role == roleReader && roleOf(settings, everybody) == roleReader:
			d.warnf(`%s is removed, but still has the role reader: northbound.roles in %s gives it to "*"`, name, shared)
		case slices.Contains(c.removedOperators, name):
			return fmt.Errorf(`%s cannot be removed, and keeps the role %s: take that name, or "*", out of northbound.roles in %s, `+
				"and run this command again", name, role, shared)
		default:
			return fmt.Errorf(`%s was removed before, and would get the role %s: take that name, or "*", out of northbound.roles in %s`, name, role, shared)
		}
	}
	return nil
}

// refuseUnknownNames refuses the names that --remove has not found, since whoever was meant keeps the
// access. The shared settings may list such a name for a certificate that was issued by hand.
func (d *directory) refuseUnknownNames(names []string, settings *yaml.Node) error {
	var reasons multiLineError
	for _, name := range names {
		if role := listedRole(settings, name); role != "" {
			reasons = append(reasons, fmt.Sprintf("%.80q keeps the role %s: take that name out of northbound.roles in %s",
				name, role, d.path(SettingsFile)))
		} else {
			reasons = append(reasons, fmt.Sprintf("there is no replica, address or operator %.80q to remove", name))
		}
	}
	if len(reasons) == 0 {
		return nil
	}
	return reasons
}

// listedRole returns a role that a northbound listener grants to exactly that name, not counting "*",
// or "" if there is none.
func listedRole(settings *yaml.Node, name string) string {
	for _, listener := range northboundListeners(settings) {
		for _, grant := range grantsOf(listener) {
			if slices.Contains(grant.Names, name) {
				return grant.Role
			}
		}
	}
	return ""
}

// checkEverybodyHasARole returns an error if the new settings would silently drop all roles, leave an
// operator without a role or a listener without roles, or leave no administrator.
func (d *directory) checkEverybodyHasARole(settings *yaml.Node) error {
	shared, listeners := d.path(SettingsFile), northboundListeners(settings)
	vanished := len(listeners) == 0 || len(grantsOf(listeners[0])) == 0
	var without []string
	for _, name := range d.inventory.Operators {
		if vanished || cmp.Or(roleOf(nestUnderPath(listeners[0], "northbound"), name), d.inventory.Roles[name]) == "" {
			without = append(without, name)
		}
	}
	if len(without) > 0 {
		return fmt.Errorf("no role is given to %s: name each with --admin, --reader or --remove, or under northbound.roles in %s",
			strings.Join(without, ", "), shared)
	}
	for _, listener := range listeners[1:] {
		if mayAdmitOperators(listener) && len(grantsOf(listener)) == 0 {
			return fmt.Errorf("%s: the listener %.80q has client_ca and no roles, so it could take a reader or a removed operator "+
				"for an administrator: give it roles", shared, textAt(listener, "endpoint"))
		}
	}
	if len(listeners) == 1 && lookUp(listeners[0], "roles", roleAdmin) == nil {
		return errors.New("no administrator would be left: add one with --admin")
	}
	return nil
}

// formerOperators returns the removed operators, who once had a folder and so may still have a valid certificate.
func (v *inventory) formerOperators() (names []string) {
	for _, file := range slices.Sorted(maps.Keys(v.Digests)) {
		name := strings.TrimSuffix(strings.TrimPrefix(file, OperatorFolder("")), "/"+ContextsFile)
		if v.everHadFolder(name) && !slices.Contains(v.Operators, name) {
			names = append(names, name)
		}
	}
	return names
}

// warnOfUnlistedCertificate warns if the user has replaced an operator's certificate by one whose names
// have no role. Roles go by the names in a certificate, and not by its folder.
func (d *directory) warnOfUnlistedCertificate(ctx context.Context, operator string, settings *yaml.Node) {
	present, edited, _ := d.readAndDetectEdit(ctx, OperatorFolder(operator)+"/operator.pem") // updateLeaf has already returned any error.
	chain, _ := input.ParseCertificates(present.content)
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
