package dial

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"strings"

	"golang.org/x/net/http/httpproxy"
)

// envVar is a proxy environment variable. Its value is empty if it is not set.
type envVar struct{ name, value string }

func firstSetEnv(names ...string) envVar {
	for _, name := range names {
		if value := os.Getenv(name); value != "" {
			return envVar{name, value}
		}
	}
	return envVar{}
}

// proxyVariable returns the variable that names the proxy for a scheme.
func proxyVariable(scheme string) envVar {
	return firstSetEnv(scheme+"_proxy", strings.ToUpper(scheme)+"_PROXY")
}

// nodeProxyVariable returns the proxy variable that a node would use for a scheme. Unlike Go, a node
// falls back on ALL_PROXY.
func nodeProxyVariable(scheme string) envVar {
	return cmp.Or(proxyVariable(scheme), firstSetEnv("ALL_PROXY", "all_proxy"))
}

func noProxy() string { return httpproxy.FromEnvironment().NoProxy }

// bypassesProxy reports whether a URL is on loopback or matches the given NO_PROXY value. Only this
// check is left to package httpproxy, and not the choice of the proxy, since that package ignores or
// misreads a proxy variable that it cannot parse.
func bypassesProxy(to *url.URL, exceptions string) bool {
	const anyProxy = "proxy.invalid"
	at, _ := (&httpproxy.Config{HTTPProxy: anyProxy, HTTPSProxy: anyProxy, NoProxy: exceptions}).ProxyFunc()(to)
	return at == nil
}

// parse parses the variable's value as a proxy URL. It returns nil if the variable is not set.
func (v envVar) parse(parse func(string) (*url.URL, error)) (*url.URL, error) {
	if v.value == "" {
		return nil, nil
	}
	at, err := parse(v.value)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", v.name, err)
	}
	return at, nil
}

// proxyURLFor returns the variable's proxy for a target URL, or nil if the variable is not set or the
// target is exempt.
func (v envVar) proxyURLFor(to *url.URL) (*url.URL, error) {
	if bypassesProxy(to, noProxy()) {
		return nil, nil
	}
	return v.parse(parseTunnelProxy)
}

func (e Endpoint) url() *url.URL {
	if e.TLS != nil {
		return &url.URL{Scheme: "https", Host: e.Address}
	}
	return &url.URL{Scheme: "http", Host: e.Address}
}

// fallbackProxy returns the proxy to try if an endpoint cannot be reached directly, or nil if there is none.
func (s *ProxySettings) fallbackProxy(ctx context.Context, to Endpoint) (*Proxy, error) {
	if IsUnix(to.Address) {
		return nil, nil
	}
	at, err := nodeProxyVariable(to.url().Scheme).proxyURLFor(to.url())
	if at == nil {
		return nil, err
	}
	return cmp.Or(s, &ProxySettings{}).newProxy(ctx, at, new([]string))
}

// NodeWouldUseProxy reports whether a node with this environment would use a proxy for a TLS connection
// to an IP address. A node does not exempt loopback, and matches only the addresses and networks in
// NO_PROXY.
func NodeWouldUseProxy(address netip.Addr) bool {
	return HasProxyEnv("https") && !nodeBypassesProxy(noProxy(), address.String())
}

// HasProxyEnv reports whether the environment names a proxy for links with the given scheme, regardless
// of NO_PROXY.
func HasProxyEnv(scheme string) bool { return nodeProxyVariable(scheme).value != "" }

// RequestProxy is like http.ProxyFromEnvironment, but parses logins and reports errors as the rest of
// this package does. Like net/http, and unlike the other functions here, it prefers the upper-case
// variables.
func RequestProxy(request *http.Request) (*url.URL, error) {
	if bypassesProxy(request.URL, firstSetEnv("NO_PROXY", "no_proxy").value) {
		return nil, nil
	}
	name := request.URL.Scheme + "_proxy"
	return firstSetEnv(strings.ToUpper(name), name).parse(func(text string) (*url.URL, error) {
		if strings.HasPrefix(strings.ToLower(text), "socks5") { // net/http also supports SOCKS5.
			return parseProxy(text)
		}
		return parseTunnelProxy(text)
	})
}

// HTTPClient returns an HTTPS client that uses HTTPS_PROXY. If that is not set, the client dials
// directly and falls back on ALL_PROXY.
func HTTPClient() *http.Client {
	transport := &http.Transport{Proxy: RequestProxy, ForceAttemptHTTP2: true, DisableKeepAlives: true, TLSHandshakeTimeout: raceTimeout}
	if proxyVariable("https").value == "" {
		transport.DialContext = directOrTunnel
	}
	return &http.Client{Transport: transport}
}

func directOrTunnel(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, raceTimeout)
	defer cancel()
	proxy, _ := new(ProxySettings).fallbackProxy(ctx, Endpoint{Address: address, TLS: &tls.Config{}})
	if proxy == nil { // An invalid or unsupported proxy counts as none.
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	conn, direct := (&net.Dialer{Timeout: directHeadStart}).DialContext(ctx, network, address)
	if direct == nil {
		return conn, nil
	}
	conn, err := proxy.Dial(ctx, address)
	if err != nil {
		return nil, fmt.Errorf("%w; %w", direct, err)
	}
	return conn, nil
}
