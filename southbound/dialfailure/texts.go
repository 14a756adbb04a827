package dialfailure

import (
	"fmt"
	"strings"
)

// The texts of this file are a format, and must not change: a sidecar appends them to its node's error,
// which is all that upstream's protocol carries, and records from before schema 12 have only them.

// sidecarSeparator separates a node's dial error from the failure that its sidecar appended.
const sidecarSeparator = "; its sidecar finds that "

// TunnelWithoutProxy ends a failure's detail if the sidecar dials for its node, and has no proxy.
const TunnelWithoutProxy = "its tunnel uses no proxy"

// texts has the text of each kind. A text comes before any shorter text that it contains.
var texts = []struct {
	kind Kind
	text string
}{
	{Lookup, "the lookup of its name fails"},
	{Silent, "nothing answers at this address before the timeout"},
	{Closed, "nothing answers at this address, since TCP is rejected"},
	{Handshake, "TCP connects, but the TLS handshake fails"},
	{ProxyLogin, "the proxy asks for a login"},
	{ProxyFails, "the proxy opens no tunnel"},
	{TunnelOff, "the node dials through its sidecar, whose tunnel is off"},
	{NoProxyIgnored, "the node asks the proxy for a host that is exempt from it"},
	{Slow, "connecting takes longer than the node's timeout"},
	{OnlyNodeFails, "the node cannot connect, although its sidecar can"},
	{NoAnswer, "nothing answers at this address"},
	{Refused, "the port answers, but the connection is refused"},
}

func (k Kind) String() string {
	for _, known := range texts {
		if known.kind == k {
			return known.text
		}
	}
	return "the dial fails"
}

// AppendTo returns a node's dial error with this failure appended.
func (f *Failure) AppendTo(nodeError string) string { return nodeError + sidecarSeparator + f.Error() }

// Read returns the cause and the link's message for a node's dial error. The cause is the failure that
// the node's sidecar has appended to that error or, if there is none, the kind assumed.
func Read(answer string, assumed Kind) (_ Cause, message string) {
	nodeError, found, _ := strings.Cut(answer, sidecarSeparator)
	for _, known := range texts {
		if detail, ok := strings.CutPrefix(found, known.text+": "); ok {
			return Cause{Kind: known.kind, TunnelWithoutProxy: strings.HasSuffix(detail, TunnelWithoutProxy)},
				fmt.Sprintf("%s: %s (the sidecar says: %s; the node says: %s)", known.text, advice[known.kind], detail, nodeError)
		}
	}
	return Cause{Kind: assumed}, assumed.Message(answer)
}

// causeInOlderRecord returns the cause that a link's message names or quotes.
func causeInOlderRecord(message string) Cause {
	for _, known := range texts {
		if strings.Contains(message, known.text) {
			return Cause{Kind: known.kind, TunnelWithoutProxy: strings.Contains(message, TunnelWithoutProxy)}
		}
	}
	return Cause{}
}
