package diagnose

import (
	"fmt"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/dialfailure"
	"github.com/slim-cp/slim-cp/southbound/linkkey"
)

// hasLinkKey reports whether the sidecar of a connected node gives it the files for links with mTLS.
func hasLinkKey(node *fsm.Node) bool {
	session, _ := node.CommandSession()
	return session.LinkKey
}

// mtlsEnds returns the dialling and the accepting node of a link. ok is true if a sidecar accepts the
// link with mTLS (protocol H6).
func (c *checker) mtlsEnds(link *fsm.Link) (source, acceptor *fsm.Node, ok bool) {
	source, hasSource := c.cachedNode(link.SourceNode)
	acceptor, hasAcceptor := c.cachedNode(link.EndpointNode)
	if !hasSource || !hasAcceptor {
		return nil, nil, false
	}
	detail, _ := acceptor.ExternalDetail()
	return source, acceptor, detail.MTLS
}

// checkLinkKeys finds a link that cannot come up because one end has no key that the other trusts. The
// state shows that before a dial fails, and a node may never report the failure.
func (c *checker) checkLinkKeys(link *fsm.Link) *Finding {
	source, acceptor, ok := c.mtlsEnds(link)
	if !ok || link.Status != fsm.LinkPending && link.Status != fsm.LinkFailed {
		return nil
	}
	cannotLink := func(why string, args ...any) *Finding {
		return linkFinding(slimcppb.Reason_REASON_LINK_FAILED, link, "node %s cannot link to group %s at %s: %s",
			source.ID, link.DestGroup, shortenValue(link.Endpoint), fmt.Sprintf(why, args...))
	}
	if source.Connected() && !hasLinkKey(source) {
		return cannotLink("that port asks for mTLS, and the node has no link key").
			withRemedy("give node %s a sidecar with links: {mtls: true}, "+
				"and that sidecar's files in outbound_clients", source.ID)
	}
	for _, node := range []*fsm.Node{source, acceptor} {
		secret, ok := c.view.Secret(node.Group)
		if !ok {
			return cannotLink("group %s has no secret, from which its link key would follow", node.Group).
				withRemedy("give the cluster the secret of that group's sidecars, with \"slim-cp group add\"")
		}
		if c.hasOutdatedSecret(node, secret) {
			return cannotLink("the link key of node %s is of a secret that its group no longer has", node.ID).
				withRemedy("give its sidecar the group's secret, or give the cluster the sidecar's with \"slim-cp group add\"")
		}
	}
	return nil
}

func (c *checker) hasOutdatedSecret(node *fsm.Node, secret fsm.Secret) bool {
	fleet := &slimcppb.FleetConfig{RegistrationAuth: fsm.SharedSecret, Secrets: []*slimcppb.GroupSecret{secret.Proto()}}
	f := c.newAdmissionChecker(fleet).checkCredentials(node)
	return f != nil && f.Reason == slimcppb.Reason_REASON_CREDENTIALS_OUTDATED
}

// adviseOnSidecarDial replaces the remedy of a failed dial if a sidecar accepts the link. The general
// remedy would advise checking certificates, which the operator does not manage for such a link.
func (c *checker) adviseOnSidecarDial(f *Finding, link *fsm.Link) {
	source, acceptor, ok := c.mtlsEnds(link)
	switch kind := dialfailure.Of(link).Kind; {
	case ok && kind == dialfailure.Refused:
		f.withRemedy("check that this address leads to the sidecar of node %s, that no proxy terminates TLS there, and that "+
			"outbound_clients of node %s names its sidecar's link.pem, link.key and neighbours.pem", acceptor.ID, source.ID)
	case ok && kind == dialfailure.NoAnswer:
		f.withRemedy("check the firewall, DNS, and that this address leads to links.listen of the sidecar of node %s", acceptor.ID)
	case ok && (kind == dialfailure.Silent || kind == dialfailure.Closed):
		f.withRemedy("check the firewall, and that this address leads to links.listen of the sidecar of node %s", acceptor.ID)
	case ok && kind == dialfailure.Handshake:
		f.withRemedy("check that this address leads to links.listen of the sidecar of node %s, and that a load balancer there "+
			"passes TCP through and has a backend", acceptor.ID)
	}
}

// suggestsClosedPort reports whether a closed port can cause this kind of dial failure, also behind a
// proxy or a load balancer.
func suggestsClosedPort(kind dialfailure.Kind) bool {
	return slices.Contains([]dialfailure.Kind{
		dialfailure.Unknown, dialfailure.NoAnswer, dialfailure.Closed, dialfailure.Handshake, dialfailure.ProxyFails,
	}, kind)
}

// checkOverlappingHosts finds the nodes that another group could impersonate. A group's mTLS key for
// links is trusted for the group's hosts and all DNS names below them: the key for example.org is also
// accepted for hub.example.org.
func (c *checker) checkOverlappingHosts() (all Findings) {
	type groupHost struct{ group, host string }
	type endpoint struct {
		node *fsm.Node
		host string
	}
	var endpoints []endpoint
	seen := map[groupHost]bool{}
	trustedFor := map[string][]*fsm.Node{} // By host, one node of each group whose key is trusted for it.
	for node := range c.view.Nodes() {
		detail, _ := node.ExternalDetail()
		if !detail.TLSRequired || node.State != fsm.NodePresent {
			continue
		}
		host, ok := linkkey.CertificateHost(detail.ExternalEndpoint)
		if !ok || seen[groupHost{node.Group, host}] {
			continue
		}
		seen[groupHost{node.Group, host}] = true
		endpoints = append(endpoints, endpoint{node, host})
		if detail.MTLS {
			trustedFor[host] = append(trustedFor[host], node)
		}
	}
	for _, e := range endpoints {
		all.add(c.checkHostOverlap(e.node, e.host, trustedFor))
	}
	return all
}

// checkHostOverlap returns a finding for the first neighbour of the node's group that would accept
// another group's key for the node's host, or nil.
func (c *checker) checkHostOverlap(node *fsm.Node, host string, trustedFor map[string][]*fsm.Node) *Finding {
	for domain := host; domain != ""; _, domain, _ = strings.Cut(domain, ".") {
		for _, other := range trustedFor[domain] {
			if other.Group == node.Group {
				continue
			}
			for site := range c.view.LinkedGroups(node.Group) {
				if c.view.Allowed(site, other.Group) && c.view.AnyMember(site, hasLinkKey) {
					return nodeFinding(slimcppb.Reason_REASON_HOSTS_OVERLAP, node,
						"group %s also trusts the key of group %s for the host %q of node %s", site, other.Group, host, node.ID).
						withDetail("node %s has the host %q", other.ID, domain).withGroups(node.Group, other.Group)
				}
			}
		}
	}
	return nil
}
