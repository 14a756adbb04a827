package join

import (
	"cmp"
	"net"
	"net/netip"
	"os"
	"runtime"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/clusterfiles"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/cmdline"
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

// defineSettings defines the flags from which a site's files are made.
func (j *groupJoin) defineSettings(command *cobra.Command) {
	flags := command.Flags()
	flags.StringVar(&j.NodeID, "node-id", "", "the node's `id` in its group (default: the name of the host, or of the pod)")
	flags.StringVar(&j.Listen, "listen", "", "`IP:PORT` at which applications connect (default 127.0.0.1:46357; in a pod 0.0.0.0:46357)")
	flags.StringVar(&j.External, "external-endpoint", "",
		"`HOST:PORT` at which other groups dial this site; the sidecar listens on that port, with mTLS (default: it only dials)")
	flags.StringVar(&j.LinkListen, "link-listen", "",
		"loopback `IP:PORT` at which the node takes those links from the sidecar "+
			"(default "+defaultLinkListen+", or one that follows from --sidecar-listen)")
	flags.StringVar(&j.CertFile, "cert-file", "",
		"`file` with a certificate by which the node serves the external endpoint itself, without mTLS")
	flags.StringVar(&j.KeyFile, "key-file", "", "`file` with the key of that certificate")
	flags.StringVar(&j.linkCAFile, "link-ca-file", "",
		"`file` with the CA of the sites that use --cert-file (default: that of the invitation)")
	flags.BoolVar(&j.MTLSOnly, "mtls-only", false,
		"trust no CA on links, only the keys of neighbours; the site then cannot dial one that uses --cert-file")
	flags.BoolVar(&j.LowLatency, "low-latency", false,
		"for nodes before 3.5: let the sidecar dial the links, and give applications a Unix socket; a sidecar that hangs then cuts the site off")
	flags.BoolVar(&j.noSidecar, "no-sidecar", false, "let the node connect to the control plane by itself")
	flags.StringVar(&j.Sidecar, "sidecar-listen", defaultSidecar, "loopback `IP:PORT` at which the sidecar serves the node")
	flags.BoolVar(&j.Kubernetes, "kubernetes", false,
		"write Secrets and values for the chart slim-site instead, and a kustomization for upstream's chart")
	flags.StringVar(&j.namespace, "namespace", "", "with --kubernetes: the `namespace` in the printed commands (default slim-GROUP)")
	cmdline.CompleteFlag(command, "namespace", cobra.NoFileCompletions)
	flags.StringVar(&j.Image, "image", "", "with --kubernetes: the `image` of slim-cp, for the sidecar")
}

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
