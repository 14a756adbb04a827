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

	"golang.org/x/net/http/httpproxy"
)

// nodeEnvironment returns the proxies that a node would use. Unlike Go, it knows ALL_PROXY.
func nodeEnvironment() *httpproxy.Config {
	environment, all := httpproxy.FromEnvironment(), cmp.Or(os.Getenv("ALL_PROXY"), os.Getenv("all_proxy"))
	environment.HTTPProxy, environment.HTTPSProxy = cmp.Or(environment.HTTPProxy, all), cmp.Or(environment.HTTPSProxy, all)
	return environment
}

// proxyIn returns nil for loopback, and for what NO_PROXY names.
func proxyIn(environment *httpproxy.Config, to Endpoint) (*url.URL, error) {
	scheme := "http"
	if to.TLS != nil {
		scheme = "https"
	}
	return environment.ProxyFunc()(&url.URL{Scheme: scheme, Host: to.Address})
}

// fallback returns the proxy to try if an endpoint is not reached directly, nil if there is none.
func (s *ProxySettings) fallback(ctx context.Context, to Endpoint) (*Proxy, error) {
	if IsUnix(to.Address) {
		return nil, nil
	}
	at, err := proxyIn(nodeEnvironment(), to)
	if at == nil {
		return nil, err
	}
	if !isHTTP(at) {
		return nil, errProxyURL
	}
	return cmp.Or(s, &ProxySettings{}).proxyAt(ctx, at, new([]string))
}

// NodeWouldUseProxy reports whether a node with this environment sends TLS for an address to a
// proxy. It makes no exception for loopback, and only addresses and networks in NO_PROXY count.
func NodeWouldUseProxy(address netip.Addr) bool {
	environment := nodeEnvironment()
	return environment.HTTPSProxy != "" && !nodeExcepts(environment.NoProxy, address.String())
}

// HTTPClient returns a client for HTTPS that obeys HTTPS_PROXY. Without that, it falls back on ALL_PROXY.
func HTTPClient() *http.Client {
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, ForceAttemptHTTP2: true, DisableKeepAlives: true, TLSHandshakeTimeout: raceTimeout}
	if httpproxy.FromEnvironment().HTTPSProxy == "" {
		transport.DialContext = directOrTunnel
	}
	return &http.Client{Transport: transport}
}

func directOrTunnel(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, raceTimeout)
	defer cancel()
	proxy, _ := new(ProxySettings).fallback(ctx, Endpoint{Address: address, TLS: &tls.Config{}})
	if proxy == nil { // One that we cannot speak to counts as none.
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	conn, direct := (&net.Dialer{Timeout: headStart}).DialContext(ctx, network, address)
	if direct == nil {
		return conn, nil
	}
	conn, err := proxy.Dial(ctx, address)
	if err != nil {
		return nil, fmt.Errorf("%w; %w", direct, err)
	}
	return conn, nil
}
