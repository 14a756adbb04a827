package join

import (
	"cmp"
	"net"
	"net/netip"
	"os"
	"runtime"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/cmd/cli/clusterfiles"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/auth"
	"github.com/slim-cp/slim-cp/internal/network/dial"
	"github.com/slim-cp/slim-cp/southbound/linkkey"
)

const (
	// defaultSidecar is the address at which a node reaches its sidecar. In Kubernetes it cannot be
	// overridden, since the patch that adds the sidecar to the pod fixes the address.
	defaultSidecar    = "127.0.0.1:46360"
	defaultLinkListen = "127.0.0.1:46358"
)

// hostLabel returns the first label of the host's name, or "" if that is not known.
func hostLabel() string {
	host, _ := os.Hostname()
	label, _, _ := strings.Cut(host, ".")
	return label
}

// checkFlags fills in the defaults of the flags, and rejects values with which the node would not start.
func (j *groupJoin) checkFlags() error {
	listen := "127.0.0.1:46357"
	if j.Kubernetes {
		listen = "0.0.0.0:46357" // Listen on all addresses: the chart probes the pod's address, and applications are in other pods.
	}
	given := j.NodeID
	j.NodeID, j.Listen = cmp.Or(j.NodeID, hostLabel()), cmp.Or(j.Listen, listen)
	_, badToken := auth.SignToken(make([]byte, auth.MinSecretBytes), j.Group, j.NodeID, time.Now())
	applications, _ := netip.ParseAddrPort(j.Listen)
	sidecar, _ := netip.ParseAddrPort(j.Sidecar)
	switch {
	case badToken != nil || fsm.CheckNodeID(j.Group, j.NodeID) != nil:
		return exit.UsageErrorf("--node-id %q: accepted is a name without ':' or white space", j.NodeID)
	case applications.Port() == 0:
		return exit.UsageErrorf("--listen: accepted is IP:PORT")
	case sidecar.Port() == 0 || !sidecar.Addr().IsLoopback() || sidecar.Port() == applications.Port():
		return exit.UsageErrorf("--sidecar-listen: accepted is a loopback IP:PORT, with a port of its own")
	case j.Kubernetes && (given != "" || j.Sidecar != defaultSidecar):
		return exit.UsageErrorf("--node-id and --sidecar-listen do not apply to --kubernetes")
	case (j.Kubernetes && !j.noSidecar) != (j.Image != ""):
		return exit.UsageErrorf("give --image with --kubernetes, unless there is no sidecar")
	case j.namespace != "" && !j.Kubernetes:
		return exit.UsageErrorf("--namespace needs --kubernetes")
	case j.namespace != "" && clusterfiles.CheckNamespace(j.namespace) != nil:
		return exit.UsageErrorf("--%w", clusterfiles.CheckNamespace(j.namespace))
	case j.Via != "" && dial.CheckAddress(j.Via) != nil:
		return exit.UsageErrorf("--via: accepted is HOST:PORT, with an IPv6 address in brackets")
	case j.MTLSOnly && (j.noSidecar || j.linkCAFile != ""):
		return exit.UsageErrorf("--mtls-only needs a sidecar, and excludes --link-ca-file")
	case j.LowLatency && j.noSidecar:
		return exit.UsageErrorf("--low-latency needs a sidecar, which dials the links")
	case j.LowLatency && j.Kubernetes:
		return exit.UsageErrorf("--low-latency does not apply to --kubernetes, since other pods cannot reach a Unix socket: " +
			"for the tunnel alone, set links.tunnel in the chart slim-site")
	}
	if j.noSidecar {
		j.Sidecar, sidecar = "", netip.AddrPort{}
	}
	if j.External != "" {
		return j.checkHubFlags(applications, sidecar)
	}
	if cmp.Or(j.CertFile, j.KeyFile, j.LinkListen) != "" {
		return exit.UsageErrorf("--cert-file, --key-file and --link-listen need --external-endpoint")
	}
	return nil
}

// checkHubFlags checks the flags of a site that accepts links, and fills in the default of --link-listen.
func (j *groupJoin) checkHubFlags(applications, sidecar netip.AddrPort) error {
	switch {
	case dial.CheckAddress(j.External) != nil:
		return exit.UsageErrorf("--external-endpoint: accepted is HOST:PORT, with an IPv6 address in brackets")
	case j.LinkPort() == applications.Port() || j.LinkPort() == sidecar.Port():
		return exit.UsageErrorf("--external-endpoint needs a port of its own, and --listen or --sidecar-listen has %d", j.LinkPort())
	case (j.CertFile == "") != (j.KeyFile == ""):
		return exit.UsageErrorf("give both of --cert-file and --key-file, or none")
	case j.CertFile != "" && j.LinkListen != "":
		return exit.UsageErrorf("--link-listen does not apply to --cert-file")
	case j.CertFile != "":
		return nil
	case j.noSidecar:
		return exit.UsageErrorf("without a sidecar, --external-endpoint needs --cert-file and --key-file")
	case !isDiallable(j.External):
		return exit.UsageErrorf("--external-endpoint %q: accepted is a DNS name in ASCII or an address that other sites can dial", j.External)
	}
	taken := func(address netip.AddrPort) bool {
		return address == sidecar || address.Port() == applications.Port() || address.Port() == j.LinkPort()
	}
	defaultFits := j.Sidecar == defaultSidecar && !taken(netip.MustParseAddrPort(defaultLinkListen))
	if !defaultFits && runtime.GOOS == "linux" { // Only Linux has further loopback addresses to choose from.
		j.LinkListen = cmp.Or(j.LinkListen, deriveLinkListen(sidecar).String())
	}
	j.LinkListen = cmp.Or(j.LinkListen, defaultLinkListen)
	if node, _ := netip.ParseAddrPort(j.LinkListen); node.Port() == 0 || !node.Addr().IsLoopback() || taken(node) {
		return exit.UsageErrorf("--link-listen %q: accepted is a loopback IP:PORT, with a port of its own", j.LinkListen)
	}
	return nil
}

// deriveLinkListen returns an address for the node's link listener: the sidecar's port on another
// loopback address, such as 127.1.0.1 for 127.0.0.1. Hubs on one machine have different sidecar
// addresses, so their results differ too.
func deriveLinkListen(sidecar netip.AddrPort) netip.AddrPort {
	address := [4]byte{127, 0, 0, 1}
	if sidecar.Addr().Is4() {
		address = sidecar.Addr().As4()
	}
	address[1]++
	return netip.AddrPortFrom(netip.AddrFrom4(address), sidecar.Port())
}

// isDiallable reports whether another machine could dial an endpoint, and whether the certificate that
// secures links could name the endpoint's host.
func isDiallable(endpoint string) bool {
	host, _, _ := net.SplitHostPort(endpoint)
	if address, err := netip.ParseAddr(host); err == nil {
		return !address.IsUnspecified() && address.Zone() == ""
	}
	certified, ok := linkkey.CertificateHost(endpoint)
	return ok && strings.EqualFold(certified, strings.TrimSuffix(host, "."))
}
