package northbound

import (
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// LogWarnings logs the limits that the fleet has reached, and the ids that two processes
// use. It costs a pass over the nodes.
func (s *Service) LogWarnings() {
	e := s.explainer(s.reader.View())
	if found := e.duplicateIDs(); len(found) > 0 {
		s.logger.Warn("duplicate node ids", "count", len(found), "first", found[0].text)
	}
	reached := limitsReached(e.view)
	for _, limit := range fleetLimits() {
		if lines := reached[limit]; len(lines) > 0 {
			s.logger.Warn("limit reached", "limit", string(limit), "count", len(lines), "first", lines[0])
		}
	}
}

// fleetLimits returns the limits of the fleet in the order in which they are reported.
func fleetLimits() []fsm.Limit {
	return []fsm.Limit{
		fsm.LimitGroups, fsm.LimitLinks, fsm.LimitSessionsPerGroup, fsm.LimitSessionsPerNode, fsm.LimitNamesPerGroup, fsm.LimitNamesPerNode, fsm.LimitMemory,
	}
}

// limitsReached says who has reached which limit, a line each.
func limitsReached(view *fsm.View) map[fsm.Limit][]string {
	reached := map[fsm.Limit][]string{}
	add := func(limit fsm.Limit, who, effect string) {
		line := fmt.Sprintf("%s has reached limits.%s (%d): %s", who, limit, view.Max(limit), effect)
		if lines := reached[limit]; len(lines) == 0 || lines[len(lines)-1] != line { // once for the nodes of a group
			reached[limit] = append(lines, line)
		}
	}
	if view.GroupsFull() {
		add(fsm.LimitGroups, "the fleet", "nodes of further groups wait")
	}
	if limit, names := view.NameLimit(); limit != nil && uint64(names) >= max(limit.GetCapacity(), limit.GetAllowed()) {
		reached[fsm.LimitMemory] = []string{fmt.Sprintf("the replicas' memory is enough for %d names, and the fleet has %d: further names get no routes; %s", limit.GetCapacity(), names, moreMemory)}
	}
	if view.LinksFull() {
		add(fsm.LimitLinks, "the fleet", "further pairs of groups get no link")
	}
	for group := range view.Groups() {
		if group.Present >= view.Max(fsm.LimitSessionsPerGroup) {
			add(fsm.LimitSessionsPerGroup, "group "+group.Name, "further nodes wait")
		}
	}
	for node := range view.Nodes() {
		if len(node.Sessions) >= view.Max(fsm.LimitSessionsPerNode) {
			add(fsm.LimitSessionsPerNode, "node "+node.ID, "further streams with its id wait")
		}
		switch _, limit := view.NameRoom(node, 1); limit {
		case fsm.LimitNamesPerNode:
			add(limit, "node "+node.ID, "its further names get no routes")
		case fsm.LimitNamesPerGroup:
			add(limit, "group "+node.Group, "its further names get no routes")
		}
	}
	return reached
}

const (
	moreMemory = "raise the memory limit of all replicas"
	// memoryWarning is the share of the names that fit into memory at which status warns.
	memoryWarning = 0.8
)

// memoryUsed returns the names as a share of those that fit into memory; 0 if no limit is known.
func memoryUsed(view *fsm.View) float64 {
	limit, names := view.NameLimit()
	if limit.GetCapacity() == 0 {
		return 0
	}
	return float64(names) / float64(limit.GetCapacity())
}

// memoryWarnings says that the names are about to fill the memory.
func (e *explainer) memoryWarnings() []string {
	limit, names := e.view.NameLimit()
	if used := memoryUsed(e.view); used >= memoryWarning && (used < 1 || uint64(names) < limit.GetAllowed()) {
		return []string{e.warning(slimcppb.Reason_REASON_REPLICA_NOTE, fmt.Sprintf("the names take %d%% of the replicas' memory for them: %s", int(100*used), moreMemory))}
	}
	return nil
}

// limitLines names the first few that have reached each of some limits.
func (e *explainer) limitLines(limits ...fsm.Limit) []string {
	var lines []string
	reached := limitsReached(e.view)
	for _, limit := range limits {
		lines = append(lines, bounded(e.warnings(slimcppb.Reason_REASON_LIMIT_REACHED, reached[limit]), maxNamed)...)
	}
	return lines
}

// endpointWarnings names the external endpoints by which a node may be sending others where
// they should not go: to another group, or to their own host. Both can be meant, behind a
// shared proxy or a sidecar, so they are only reported.
func (e *explainer) endpointWarnings() []string {
	var shared, local []string
	users := map[string]*fsm.Node{} // the first node with each endpoint
	nodes := slices.SortedStableFunc(e.view.Nodes(), func(a, b *fsm.Node) int { return a.CreatedAt.Compare(b.CreatedAt) })
	for _, node := range nodes {
		detail, ok := node.ExternalDetail()
		if !ok || node.State != fsm.NodePresent {
			continue
		}
		host, port := splitEndpoint(detail.ExternalEndpoint)
		if first, used := users[net.JoinHostPort(host, port)]; !used {
			users[net.JoinHostPort(host, port)] = node
		} else if first.Group != node.Group {
			text := fmt.Sprintf("node %s has the external endpoint %q, which node %s of another group already uses",
				node.ID, shown(detail.ExternalEndpoint), first.ID)
			shared = append(shared, e.warning(slimcppb.Reason_REASON_ENDPOINT_SHARED, text, node.Group, first.Group))
		}
		session, _ := node.CommandSession()
		from, err := netip.ParseAddrPort(session.PeerAddress) // fails for a Unix socket, which is on this host
		if kind := addressKind(host); err == nil && kind != "" && kind != addressKind(from.Addr().String()) {
			text := fmt.Sprintf("node %s connected from %s, but its external endpoint %q is a %s address",
				node.ID, from.Addr(), shown(detail.ExternalEndpoint), kind)
			local = append(local, e.warning(slimcppb.Reason_REASON_ENDPOINT_LOCAL, text, node.Group))
		}
	}
	return slices.Concat(bounded(shared, maxNamed), bounded(local, maxNamed))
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
