package diagnose

import (
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// checkMalformedEndpoint finds an external endpoint that nobody can dial.
func checkMalformedEndpoint(node *fsm.Node) *Finding {
	for _, detail := range node.Details {
		if detail.Malformed && node.State != fsm.NodeDeparted {
			return nodeFinding(slimcppb.Reason_REASON_ENDPOINT_MALFORMED, node,
				"nobody can dial the external endpoint %q of node %s: accepted is HOST:PORT", shortenValue(detail.ExternalEndpoint), node.ID)
		}
	}
	return nil
}

// checkMisleadingEndpoints finds external endpoints that may lead a dialling node to the wrong place: to
// another group, or to its own host. Both can be intended, behind a shared proxy or a sidecar.
func (c *checker) checkMisleadingEndpoints() Findings {
	var shared, local Findings
	users := map[string]*fsm.Node{} // the first node with each endpoint
	nodes := slices.SortedStableFunc(c.view.Nodes(), func(a, b *fsm.Node) int { return a.CreatedAt.Compare(b.CreatedAt) })
	for _, node := range nodes {
		detail, ok := node.ExternalDetail()
		if !ok || node.State != fsm.NodePresent {
			continue
		}
		host, port := splitEndpoint(detail.ExternalEndpoint)
		if first, used := users[net.JoinHostPort(host, port)]; !used {
			users[net.JoinHostPort(host, port)] = node
		} else if first.Group != node.Group {
			shared.add(nodeFinding(slimcppb.Reason_REASON_ENDPOINT_SHARED, node, "node %s has the external endpoint %q, which node %s of another group already uses",
				node.ID, shortenValue(detail.ExternalEndpoint), first.ID).withGroups(node.Group, first.Group).withRelated(nodeSubject(first.ID)))
		}
		session, _ := node.CommandSession()
		from, err := netip.ParseAddrPort(session.PeerAddress) // Parsing fails for a Unix socket, whose client is on this host.
		if kind := suspectAddressKind(host); err == nil && kind != "" && kind != suspectAddressKind(from.Addr().String()) {
			local.add(nodeFinding(slimcppb.Reason_REASON_ENDPOINT_LOCAL, node, "node %s connected from %s, but its external endpoint %q is a %s address",
				node.ID, from.Addr(), shortenValue(detail.ExternalEndpoint), kind))
		}
	}
	return slices.Concat(shared, local, c.checkOverlappingHosts())
}

// splitEndpoint returns an endpoint's host and port in normalized form.
func splitEndpoint(endpoint string) (host, port string) {
	if _, rest, ok := strings.Cut(endpoint, "://"); ok {
		endpoint = rest
	}
	parsed, err := url.Parse("//" + endpoint)
	if err != nil {
		return endpoint, ""
	}
	host = strings.TrimSuffix(strings.ToLower(parsed.Hostname()), ".")
	if address, err := netip.ParseAddr(host); err == nil {
		host = address.Unmap().WithZone("").String()
	}
	return host, strings.TrimLeft(parsed.Port(), "0")
}

// numericHost matches what resolvers read as an IPv4 address: 127.1, 0x7f000001.
var numericHost = regexp.MustCompile(`^(0x[0-9a-f]+|\d+)(\.(0x[0-9a-f]+|\d+))*$`)

// suspectAddressKind returns a label such as "loopback" or "link-local" for a host that cannot be
// another machine of the fleet, and "" for any other host. It resolves no names: the dialling node has
// its own resolver.
func suspectAddressKind(host string) string {
	switch address, err := netip.ParseAddr(host); {
	case slices.Contains([]string{"169.254.169.254", "fd00:ec2::254", "100.100.100.200", "metadata.google.internal"}, host):
		return "cloud metadata"
	case address.IsLoopback(), address.IsUnspecified(), host == "localhost", strings.HasSuffix(host, ".localhost"):
		return "loopback"
	case address.IsLinkLocalUnicast():
		return "link-local"
	case err != nil && numericHost.MatchString(host):
		return "disguised"
	}
	return ""
}
