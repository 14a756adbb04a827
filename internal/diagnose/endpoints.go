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

// undialable finds an external endpoint that nobody can dial.
func undialable(node *fsm.Node) *Finding {
	for _, detail := range node.Details {
		if detail.Malformed && node.State != fsm.NodeDeparted {
			return aboutNode(slimcppb.Reason_REASON_ENDPOINT_MALFORMED, node,
				"nobody can dial the external endpoint %q of node %s: accepted is HOST:PORT", shown(detail.ExternalEndpoint), node.ID)
		}
	}
	return nil
}

// suspectEndpoints finds the external endpoints by which a node may send others where they should not
// go: to another group, or to their own host. Both can be meant, behind a shared proxy or a sidecar.
func (c *checker) suspectEndpoints() Findings {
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
			shared.add(aboutNode(slimcppb.Reason_REASON_ENDPOINT_SHARED, node, "node %s has the external endpoint %q, which node %s of another group already uses",
				node.ID, shown(detail.ExternalEndpoint), first.ID).in(node.Group, first.Group).dueTo(ofNode(first.ID)))
		}
		session, _ := node.CommandSession()
		from, err := netip.ParseAddrPort(session.PeerAddress) // It fails for a Unix socket, which is on this host.
		if kind := addressKind(host); err == nil && kind != "" && kind != addressKind(from.Addr().String()) {
			local.add(aboutNode(slimcppb.Reason_REASON_ENDPOINT_LOCAL, node, "node %s connected from %s, but its external endpoint %q is a %s address",
				node.ID, from.Addr(), shown(detail.ExternalEndpoint), kind))
		}
	}
	return slices.Concat(shared, local, c.overlappingHosts())
}

// splitEndpoint returns host and port in one spelling.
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

// addressKind says why a host does not lead to another machine of the fleet, "" if it may.
// Names are not resolved: the node that dials has a resolver of its own.
func addressKind(host string) string {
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
