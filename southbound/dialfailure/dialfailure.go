package dialfailure

import (
	"fmt"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Kind is the step at which a dial has failed.
type Kind slimcppb.DialFault

// Kinds of dial failure that the leader detects without a sidecar's help. NoAnswer covers any step up
// to the end of the TLS handshake.
const (
	Unknown  = Kind(slimcppb.DialFault_DIAL_FAULT_UNSPECIFIED)
	NoAnswer = Kind(slimcppb.DialFault_DIAL_FAULT_NO_ANSWER)
	Refused  = Kind(slimcppb.DialFault_DIAL_FAULT_REFUSED)
)

// Kinds of dial failure that only a sidecar can detect.
const (
	Lookup         = Kind(slimcppb.DialFault_DIAL_FAULT_LOOKUP)
	Silent         = Kind(slimcppb.DialFault_DIAL_FAULT_SILENT)
	Closed         = Kind(slimcppb.DialFault_DIAL_FAULT_CLOSED)
	Handshake      = Kind(slimcppb.DialFault_DIAL_FAULT_HANDSHAKE)
	ProxyLogin     = Kind(slimcppb.DialFault_DIAL_FAULT_PROXY_LOGIN)
	ProxyFails     = Kind(slimcppb.DialFault_DIAL_FAULT_PROXY_FAILS)
	TunnelOff      = Kind(slimcppb.DialFault_DIAL_FAULT_TUNNEL_OFF)
	NoProxyIgnored = Kind(slimcppb.DialFault_DIAL_FAULT_NO_PROXY_IGNORED)
	Slow           = Kind(slimcppb.DialFault_DIAL_FAULT_SLOW)
	OnlyNodeFails  = Kind(slimcppb.DialFault_DIAL_FAULT_ONLY_NODE_FAILS)
)

var advice = map[Kind]string{
	NoAnswer:       "check the firewall and the external_endpoint",
	Refused:        "check the certificates and credentials, unless the node there is stopping or hangs",
	Lookup:         "check the site's name servers and the external_endpoint",
	Silent:         "check the firewall and the external_endpoint",
	Closed:         "check the firewall and the external_endpoint",
	Handshake:      "check what listens at this address",
	ProxyLogin:     "let the sidecar tunnel the node's links, with the right login",
	ProxyFails:     "check the proxy and its rules",
	TunnelOff:      "give the tunnel to both or to neither, and restart both",
	NoProxyIgnored: "name the host in the node's NO_PROXY, without * or a port",
	Slow:           "the next dial gets more time",
	OnlyNodeFails:  "compare the proxy variables of the two",
}

// Message returns a link's message for this kind of failure, including the node's error. It also has a
// short remedy, since lists, events and the log show only this message.
func (k Kind) Message(nodeError string) string {
	return fmt.Sprintf("%s: %s (the node says: %s)", k, advice[k], nodeError)
}

// Cause is why a dial has failed, as far as it is known.
type Cause struct {
	Kind Kind
	// TunnelWithoutProxy is true if the sidecar dials for its node, and has no proxy.
	TunnelWithoutProxy bool
}

// Proto returns the cause as the state stores it.
func (c Cause) Proto() *slimcppb.FailedDial {
	return &slimcppb.FailedDial{Fault: slimcppb.DialFault(c.Kind), TunnelWithoutProxy: c.TunnelWithoutProxy}
}

// Of returns the cause of a link's last dial, if that has failed.
func Of(link *fsm.Link) Cause {
	if failed := link.FailedDial; failed != nil {
		return Cause{Kind: Kind(failed.GetFault()), TunnelWithoutProxy: failed.GetTunnelWithoutProxy()}
	}
	return causeInOlderRecord(link.StatusMessage)
}
