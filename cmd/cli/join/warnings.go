package join

import (
	"fmt"
	"net/netip"

	"github.com/slim-cp/slim-cp/cmd/cli/site"
	"github.com/slim-cp/slim-cp/internal/text/shell"
)

func (j *groupJoin) warnf(format string, args ...any) {
	j.warnings = append(j.warnings, fmt.Sprintf(format, args...))
}

// notef adds a message to print after the join, about something that is normal but worth knowing.
func (j *groupJoin) notef(format string, args ...any) {
	j.notes = append(j.notes, fmt.Sprintf(format, args...))
}

// warnOfObstacles adds warnings and notes about what may keep the site from working.
func (j *groupJoin) warnOfObstacles() {
	if j.Service != nil && j.CertFile != "" {
		j.warnf("the node's unit must be able to read --cert-file and --key-file: give them to the group %s, outside of home directories", site.ServiceUser)
	}
	if j.Service == nil && j.HasPrivilegedPort() {
		j.warnf("listening on port %d needs root or CAP_NET_BIND_SERVICE", j.LinkPort())
	}
	if searchPath := j.MissingNodeProgramPath(); searchPath != "" {
		j.notef(`The program slim, upstream's node, is missing from %s. Build it with "%s", and install it in /usr/local/bin.`,
			searchPath, shell.Command("cargo install --locked %s", site.NodeCrate))
	}
	if j.LowLatency && !j.keptEdits {
		j.notef("The sidecar dials the links. If the site needs a proxy, give the sidecar HTTPS_PROXY and NO_PROXY, " +
			"as in /etc/default/slim-cp-sidecar: those of the node do not count for links.")
	}
	if j.Tunnel && !j.LowLatency {
		j.notef("A node would misread the login in HTTPS_PROXY or an entry of NO_PROXY, so its sidecar dials the links. " +
			"Give the sidecar these variables, as in /etc/default/slim-cp-sidecar: those of the node no longer count for links.")
	}
	if j.Kubernetes && j.CertFile != "" {
		j.warnf("the port for links is on the Service slim-links, and not on the Service slim: point your Ingress or load balancer there")
	}
}

// warnOfExposure adds warnings if others can connect to the node without authentication, or can
// impersonate a hub.
func (j *groupJoin) warnOfExposure() {
	switch {
	case netip.MustParseAddrPort(j.Listen).Addr().IsLoopback():
	case j.Kubernetes:
		j.notef("The node's %s has no TLS or authentication, so a NetworkPolicy admits only the site's own namespace there. "+
			"It needs a network plugin that enforces it. Do not expose the chart's Service.", j.Listen)
	default:
		j.warnf("--listen %s opens a port without TLS or authentication, and whoever connects there can reach the fleet: "+
			"let a firewall admit only the site's own machines", j.Listen)
	}
	if j.HasMTLS() && j.TrustsSystemCAs() {
		j.warnf("the invitation has no CA, so the node also takes a certificate of any CA of the system in place of a hub's key: " +
			"unless a hub has --cert-file, repeat this command with --mtls-only")
	}
}
