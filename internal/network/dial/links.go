package dial

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"strings"
)

// This file has two ways to choose a link's proxy from the environment: as a node reads the variables,
// and as most other programs read them.

// LinkProxy returns the proxy for a link's endpoint, or nil if the link should be dialled directly.
func LinkProxy(ctx context.Context, endpoint *url.URL) (*Proxy, error) {
	at, err := nodeProxyVariable(endpoint.Scheme).proxyURLFor(endpoint)
	if at == nil {
		return nil, err
	}
	return linkProxyAt(ctx, at)
}

// NodeProxy is like LinkProxy, but reads the environment as a node does. A node drops the proxy's
// login, does not exempt loopback, and supports fewer forms of NO_PROXY entries.
func NodeProxy(ctx context.Context, endpoint *url.URL) (*Proxy, error) {
	if nodeBypassesProxy(noProxy(), endpoint.Hostname()) {
		return nil, nil
	}
	at, err := nodeProxyVariable(endpoint.Scheme).parse(parseTunnelProxy)
	if at == nil {
		return nil, err
	}
	at.User = nil
	return linkProxyAt(ctx, at)
}

// NodeMisreadsProxy reports whether a node would not use the environment's proxy as intended: the proxy
// has a login, or NO_PROXY has entries such as *.example.org or hub.example.org:443.
func NodeMisreadsProxy() bool {
	at, _ := nodeProxyVariable("https").parse(parseTunnelProxy) // An invalid URL counts as no proxy, since nobody can use it.
	if at == nil {
		return false
	}
	for entry := range strings.SplitSeq(noProxy(), ",") {
		entry = strings.TrimSpace(entry)
		if _, _, err := net.SplitHostPort(entry); err == nil || strings.HasPrefix(entry, "*.") {
			return true
		}
	}
	return at.User != nil
}

func linkProxyAt(ctx context.Context, at *url.URL) (*Proxy, error) {
	return new(ProxySettings).newProxy(ctx, at, new([]string))
}

// nodeBypassesProxy reports whether a node would match a host against NO_PROXY. An IP address matches
// only addresses and networks. A name matches "*", itself and its parent domains, with or without a
// leading dot.
func nodeBypassesProxy(noProxy, host string) bool {
	address, err := netip.ParseAddr(host)
	for entry := range strings.SplitSeq(noProxy, ",") {
		entry = strings.TrimSpace(entry)
		network, _ := netip.ParsePrefix(entry)
		switch domain := strings.TrimPrefix(entry, "."); {
		case err == nil && (entry == address.String() || network.Contains(address)):
			return true
		case err != nil && domain != "" && (entry == "*" || strings.HasSuffix("."+host, "."+domain)):
			return true
		}
	}
	return false
}

// ProxyRefusal is the error for a proxy's response to CONNECT that opens no tunnel.
type ProxyRefusal struct {
	Code   int
	status string
}

func (r *ProxyRefusal) Error() string { return fmt.Sprintf("it answered %.100q", r.status) }

// HasLogin reports whether credentials are sent to the proxy.
func (p *Proxy) HasLogin() bool { return p.headers.Get("Proxy-Authorization") != "" }
