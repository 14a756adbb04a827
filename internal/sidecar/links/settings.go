package links

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
)

// Settings are the block "links" of a sidecar's file.
type Settings struct {
	// MTLS makes the sidecar write the files with which the node dials.
	MTLS bool `yaml:"mtls"`
	// CAFile names further CAs, for the nodes that terminate TLS themselves.
	CAFile string `yaml:"ca_file"`
	// Listen is where the sidecar accepts links. It is empty at a site that only dials.
	Listen string `yaml:"listen"`
	// Node is the node's listener to which accepted links are passed.
	Node string `yaml:"node"`
	// WaitForRoutes has the first messages on accepted links wait for their routes. Nil means true.
	WaitForRoutes *bool `yaml:"wait_for_routes"`
}

// Waits reports whether the sidecar accepts links, and delays first messages on them.
func (s Settings) Waits() bool { return s.Listen != "" && (s.WaitForRoutes == nil || *s.WaitForRoutes) }

// Check returns what is wrong with the settings of a sidecar that registers with a type of auth.
func (s Settings) Check(authType string) error {
	switch {
	case s == Settings{WaitForRoutes: s.WaitForRoutes}:
		return nil
	case !s.MTLS:
		return errors.New("ca_file, listen and node need mtls: true")
	case authType != "shared_secret":
		return errors.New("mtls needs auth of the type shared_secret, since the key follows from the secret")
	case s.Listen == "" && s.Node == "":
		return nil
	}
	_, port, _ := net.SplitHostPort(s.Listen) // A wrong address has no port.
	if number, err := strconv.ParseUint(port, 10, 16); err != nil || number == 0 {
		return fmt.Errorf("listen %q: accepted is IP:PORT or :PORT", s.Listen)
	}
	if node, _ := netip.ParseAddrPort(s.Node); node.Port() == 0 || !node.Addr().IsLoopback() {
		return fmt.Errorf("node %q: accepted is a loopback address with a port, such as 127.0.0.1:46358", s.Node)
	}
	return nil
}

// passesTo reports whether accepted links go to the node's listener with this endpoint.
func (s Settings) passesTo(endpoint string) bool {
	node, err := netip.ParseAddrPort(s.Node)
	listener, _ := netip.ParseAddrPort(endpoint)
	return err == nil && node == listener
}
