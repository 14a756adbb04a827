package links

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
)

// Settings is the block "links" of a sidecar's configuration file.
type Settings struct {
	// MTLS makes the sidecar write the TLS files with which the node dials.
	MTLS bool `yaml:"mtls"`
	// CAFile is a file with further CAs, for dialling nodes that terminate TLS themselves.
	CAFile string `yaml:"ca_file"`
	// Listen is where the sidecar accepts links. It is empty at a site that only dials.
	Listen string `yaml:"listen"`
	// NodeListener is the address of the node's listener to which accepted links are forwarded.
	NodeListener string `yaml:"node"`
	// WaitForRoutes delays the first messages of a session on accepted links until their routes are
	// set. Nil means true.
	WaitForRoutes *bool `yaml:"wait_for_routes"`
}

// WaitsForRoutes reports whether the sidecar accepts links, and delays first messages on them.
func (s Settings) WaitsForRoutes() bool {
	return s.Listen != "" && (s.WaitForRoutes == nil || *s.WaitForRoutes)
}

// Check validates the settings. authType is the type of auth with which the sidecar registers.
func (s Settings) Check(authType string) error {
	switch {
	case s == Settings{WaitForRoutes: s.WaitForRoutes}:
		return nil
	case !s.MTLS:
		return errors.New("ca_file, listen and node need mtls: true")
	case authType != "shared_secret":
		return errors.New("mtls needs auth of the type shared_secret, since the key follows from the secret")
	case s.Listen == "" && s.NodeListener == "":
		return nil
	}
	_, port, _ := net.SplitHostPort(s.Listen) // A malformed address yields no port.
	if number, err := strconv.ParseUint(port, 10, 16); err != nil || number == 0 {
		return fmt.Errorf("listen %q: accepted is IP:PORT or :PORT", s.Listen)
	}
	if node, _ := netip.ParseAddrPort(s.NodeListener); node.Port() == 0 || !node.Addr().IsLoopback() {
		return fmt.Errorf("node %q: accepted is a loopback address with a port, such as 127.0.0.1:46358", s.NodeListener)
	}
	return nil
}

// forwardsTo reports whether accepted links are forwarded to the node's listener with this endpoint.
func (s Settings) forwardsTo(endpoint string) bool {
	node, err := netip.ParseAddrPort(s.NodeListener)
	listener, _ := netip.ParseAddrPort(endpoint)
	return err == nil && node == listener
}
