package dialfailure

import (
	"fmt"
	"strings"
)

// Kind is the cause of a failed dial. Its text is stored in the state, so newer versions must still recognize it.
type Kind string

// Kinds of dial failure that the leader detects without a sidecar's help. NoAnswer covers any step up
// to the end of the TLS handshake.
const (
	Unknown  Kind = ""
	NoAnswer Kind = "nothing answers at this address"
	Refused  Kind = "the port answers, but the connection is refused"
)

// Kinds of dial failure that only a sidecar can detect. The texts of Silent and Closed begin with that
// of NoAnswer, so older replicas read them as NoAnswer.
const (
	Lookup         Kind = "the lookup of its name fails"
	Silent         Kind = NoAnswer + " before the timeout"
	Closed         Kind = NoAnswer + ", since TCP is rejected"
	Handshake      Kind = "TCP connects, but the TLS handshake fails"
	ProxyLogin     Kind = "the proxy asks for a login"
	ProxyFails     Kind = "the proxy opens no tunnel"
	TunnelOff      Kind = "the node dials through its sidecar, whose tunnel is off"
	NoProxyIgnored Kind = "the node asks the proxy for a host that is exempt from it"
	Slow           Kind = "connecting takes longer than the node's timeout"
	OnlyNodeFails  Kind = "the node cannot connect, although its sidecar can"
)

// TunnelWithoutProxy is part of a failure's detail if the sidecar dials for its node, and has no proxy.
// Like the text of a Kind, it is stored in the state.
const TunnelWithoutProxy = "its tunnel uses no proxy"

// kinds lists the kinds in the order in which a message is searched for their texts. If the text of one
// kind contains that of another, the longer text comes first.
var kinds = []Kind{
	Lookup, Silent, Closed, Handshake, ProxyLogin, ProxyFails, TunnelOff, NoProxyIgnored, Slow, OnlyNodeFails, NoAnswer, Refused,
}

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

// KindIn returns the kind of failure that a link's message names. While a link is being redialled, its
// message quotes the last failure.
func KindIn(message string) Kind {
	for _, kind := range kinds {
		if strings.Contains(message, string(kind)) {
			return kind
		}
	}
	return Unknown
}
