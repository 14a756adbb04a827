package clusterfiles

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// describeAccess returns a description of who has access to the replicas, with one line for each kind of caller.
func (d *directory) describeAccess(settings *yaml.Node) []string {
	north := listenersOf(settings, "northbound")
	lines := d.describeGeneratedListener(north[0])
	for _, l := range north[1:] {
		switch {
		case l.isReachable() && !l.requiresAuthentication():
			lines = append(lines, fmt.Sprintf("The listener %s has its own rules, and asks for no proof.", l.endpoint()))
		case len(grantsOf(l.settings)) == 0:
			lines = append(lines, fmt.Sprintf("The listener %s has its own rules: %s.", l.endpoint(), l.describeDefaultRole()))
		case !grantSameAccess(l, north[0]):
			lines = append(lines, fmt.Sprintf("The listener %s has its own rules, in %s.", l.endpoint(), SettingsFile))
		}
	}
	if lookUp(settings, localSocketKey) != nil {
		lines = append(lines, "Root and the group slim-cp on a replica's machine have the role admin.")
	}
	openings, grants := d.exposures(settings), grantsOf(north[0].settings)
	for _, open := range openings {
		lines = append(lines, "Open: "+open.effect+".")
	}
	if len(openings) == 0 && len(grants) > 0 && !slices.ContainsFunc(grants, func(g Grant) bool { return g.includes(everybody) }) {
		lines = append(lines, "Nobody else. To keep a certificate that was issued by hand, name it under northbound.roles in "+SettingsFile+".")
	}
	return lines
}

func (d *directory) describeGeneratedListener(l listener) (lines []string) {
	grants := grantsOf(l.settings)
	for _, grant := range grants {
		who := slices.Clone(grant.Names)
		if grant.HasClaims {
			who = append(who, "tokens with its claims")
		}
		line := grant.Role + ": " + strings.Join(who, ", ")
		if grant.Role == roleOperator {
			line += " (cannot invite a site or change a link, once " + TopologyFile + " is applied)"
		}
		lines = append(lines, line)
	}
	hasAuth := authType(l.settings) != ""
	byOperatorCA := l.clientCA() != "" && trustsOperators(l.settings)
	switch {
	case len(grants) > 0 && hasAuth:
		return append(lines, "These names are those of northbound.auth: a certificate alone lets nobody in.")
	case len(grants) > 0 && !byOperatorCA:
		return append(lines, "These names count in the certificates of northbound.tls.client_ca, which may not be operator-ca.")
	case len(grants) > 0, l.isReachable() && !l.requiresAuthentication(): // A reachable listener without authentication needs no line: describeAccess reports it as open.
		return lines
	case byOperatorCA && !hasAuth:
		return []string{"There are no roles, so every certificate of operator-ca is an administrator's: " +
			strings.Join(d.inventory.Operators, ", ") + ", and any other."}
	}
	return []string{"There are no roles, so " + l.describeDefaultRole() + "."}
}

// grantSameAccess reports whether two listeners grant the same roles for the same kind of authentication.
func grantSameAccess(a, b listener) bool {
	return trustsOperators(a.settings) == trustsOperators(b.settings) &&
		slices.Equal(accessFingerprint(nestUnderPath(a.settings, "northbound")), accessFingerprint(nestUnderPath(b.settings, "northbound")))
}
