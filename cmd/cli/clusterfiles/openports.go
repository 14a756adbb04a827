package clusterfiles

import (
	"cmp"
	"fmt"
	"slices"

	"go.yaml.in/yaml/v3"
)

// exposure is a setting that leaves a replica's port unprotected, with its effect and its remedy.
type exposure struct{ key, effect, remedy string }

// warnOfOpenPorts warns of each protection of the generated files that the shared settings have removed.
func (d *directory) warnOfOpenPorts(settings *yaml.Node) {
	for _, open := range d.exposures(settings) {
		d.warnOfKey(open.key, "%s: %s", open.effect, open.remedy)
	}
}

func (d *directory) exposures(settings *yaml.Node) []exposure {
	return slices.Concat(northboundExposures(settings), southboundExposures(settings), d.clusterExposures(settings))
}

func northboundExposures(settings *yaml.Node) (found []exposure) {
	north := listenersOf(settings, "northbound")
	for _, l := range north {
		if l.isReachable() && !l.requiresAuthentication() {
			found = append(found, exposure{l.key, l.describeDefaultRole(), "give that listener TLS with client_ca, or auth"})
		}
	}
	for _, admin := range listenersOf(settings, "admin") {
		if followed := adminPolicyListener(north); admin.isReachable() && !followed.requiresAuthentication() {
			found = append(found, exposure{
				admin.key, describeAnyCaller(admin) + " can read the metrics, and perhaps the console",
				"give " + followed.key + " TLS with client_ca, or auth, which this port follows",
			})
		}
	}
	return found
}

// adminPolicyListener returns the northbound listener whose access rules a replica applies to an admin
// port that listens on all addresses.
func adminPolicyListener(north []listener) listener {
	for _, fits := range []func(listener) bool{
		func(l listener) bool { return !l.isLocal() },
		func(l listener) bool { return !l.isSocket() },
	} {
		if at := slices.IndexFunc(north, fits); at >= 0 {
			return north[at]
		}
	}
	return north[0] // checkSettings has verified that there is a listener.
}

func southboundExposures(settings *yaml.Node) (found []exposure) {
	for _, l := range listenersOf(settings, "southbound") {
		if !l.isReachable() {
			continue
		}
		if l.isPlaintext() {
			found = append(found, exposure{
				l.key, "anybody who sees the traffic of " + l.endpoint() + " can read and change it, and use the tokens of nodes",
				"take tls.insecure out, which invited sites need too",
			})
		}
		if registrationAuthType(settings) == noRegistration && !l.requiresAuthentication() {
			found = append(found, exposure{
				"topology.registration_auth", describeAnyCaller(l) + " can register as any group, unless an applied " + TopologyFile + " forbids it",
				"keep the generated type shared_secret",
			})
		}
	}
	return found
}

func (d *directory) clusterExposures(settings *yaml.Node) []exposure {
	cluster := listenersOf(settings, "cluster")[0] // checkSettings has verified that the section exists.
	address := cmp.Or(cluster.endpoint(), "0.0.0.0:"+defaultPorts["cluster"])
	switch {
	case !cluster.isReachable():
	case cluster.isPlaintext() || cluster.mayBeEnabled("insecure"):
		return []exposure{{
			cluster.key, "anybody who reaches " + address + " can join as a replica, and so read and change everything", "take insecure out",
		}}
	// Pods share one certificate, so they cannot use peer_identity, and its absence is not reported.
	case d.inventory.Kubernetes == nil && textAt(cluster.settings, "tls", "peer_identity", "mode") != "require":
		return []exposure{{
			"cluster.tls.peer_identity", "anybody with a certificate of the cluster's CA can join at " + address + " under any name",
			"keep the generated mode require",
		}}
	}
	return nil
}

func describeAnyCaller(l listener) string { return "anybody who reaches " + l.endpoint() }

// describeDefaultRole describes who has which role at a northbound listener that lists no roles. It
// follows the table in docs/security.md.
func (l listener) describeDefaultRole() string {
	who, role := describeAnyCaller(l), roleOperator
	switch auth := authType(l.settings); {
	case auth == "basic":
		who, role = fmt.Sprintf("every user of %s.auth", l.key), roleAdmin
	case auth != "":
		who = fmt.Sprintf("every token that %s.auth accepts", l.key)
	case l.clientCA() == "spire":
		who = "every workload that SPIRE vouches for"
	case l.clientCA() != "":
		who, role = fmt.Sprintf("every certificate of %s.tls.client_ca", l.key), roleAdmin
	case l.isSocket():
		who, role = "whoever may open the socket", roleAdmin
	case l.isLocal():
		who, role = "every user of a replica's machine", roleAdmin
	case l.mayBeEnabled("allow_anonymous_admin"):
		role = roleAdmin
	}
	return who + " has the role " + role
}
