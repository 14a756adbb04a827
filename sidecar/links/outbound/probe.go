package outbound

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/slim-cp/slim-cp/internal/network/dial"
	"github.com/slim-cp/slim-cp/southbound/dialfailure"
)

// Probe dials a link's endpoint, such as https://hub.example.org:443, over the same path as the node's
// links. It returns nil once TCP and TLS have succeeded, and otherwise a *dialfailure.Failure. Only the
// context bounds it.
func (d *Dials) Probe(ctx context.Context, endpoint string) error {
	at, ok := parseEndpoint(endpoint)
	if !ok {
		return &dialfailure.Failure{Kind: dialfailure.Lookup, Detail: "the endpoint is no URL"}
	}
	if failure := d.probe(ctx, at); failure != nil {
		return failure
	}
	return nil
}

// parseEndpoint parses an http or https URL, and adds the scheme's default port if there is none.
// It drops leading zeros from the port, as a node does in its CONNECT.
func parseEndpoint(endpoint string) (*url.URL, bool) {
	at, err := url.Parse(endpoint)
	if err != nil || at.Hostname() == "" {
		return nil, false
	}
	port, known := map[string]string{"http": "80", "https": "443"}[at.Scheme]
	return &url.URL{Scheme: at.Scheme, Host: net.JoinHostPort(at.Hostname(), cmp.Or(strings.TrimLeft(at.Port(), "0"), at.Port(), port))}, known
}

func (d *Dials) probe(ctx context.Context, endpoint *url.URL) *dialfailure.Failure {
	conn, failure := d.connect(ctx, endpoint)
	if failure != nil {
		return failure
	}
	defer conn.Close()
	if endpoint.Scheme != "https" {
		return nil
	}
	security := &tls.Config{
		MinVersion: tls.VersionTLS12, ServerName: endpoint.Hostname(), NextProtos: []string{"h2"},
		InsecureSkipVerify: true, //nolint:gosec // Like a test dial, a probe sends nothing and needs no trust.
	}
	if err := tls.Client(conn, security).HandshakeContext(ctx); err != nil {
		return newFailure(dialfailure.Handshake, err)
	}
	return nil
}

// connect opens a TCP connection to the endpoint, directly or through a proxy, without TLS.
func (d *Dials) connect(ctx context.Context, endpoint *url.URL) (net.Conn, *dialfailure.Failure) {
	intended, err := dial.LinkProxy(ctx, endpoint)
	proxy := intended
	if !d.options.TunnelsDials {
		proxy, err = dial.NodeProxy(ctx, endpoint)
	}
	switch {
	case err != nil:
		return nil, newFailure(dialfailure.ProxyFails, fmt.Errorf("its URL in the environment is wrong, in %w", err))
	case proxy == nil:
		return d.connectDirectly(ctx, endpoint.Host)
	}
	conn, err := proxy.Dial(ctx, endpoint.Host)
	if err != nil {
		return nil, proxyFailure(cmp.Or(ctx.Err(), err), proxy, intended)
	}
	return conn, nil
}

// noteUnsetProxy adds dialfailure.TunnelWithoutProxy to a failed connection if the sidecar tunnels the
// node's dials, but its environment sets no proxy. The proxy variables may have been set only for the
// node. But a site that has the tunnel for its latency needs none, so the failure keeps its kind.
func (d *Dials) noteUnsetProxy(failure *dialfailure.Failure, endpoint *url.URL) *dialfailure.Failure {
	gotNoConnection := failure != nil && failure.Kind != dialfailure.Handshake
	if !gotNoConnection || !d.options.TunnelsDials || dial.HasProxyEnv(endpoint.Scheme) {
		return failure
	}
	noted := *failure
	noted.Detail += ", and " + dialfailure.TunnelWithoutProxy
	return &noted
}

// proxyFailure classifies a failed dial through the proxy used. intended is the proxy that the
// environment specifies for the endpoint, or nil.
func proxyFailure(err error, used, intended *dial.Proxy) *dialfailure.Failure {
	refusal, _ := errors.AsType[*dial.ProxyRefusal](err)
	switch {
	case intended == nil:
		return newFailure(dialfailure.NoProxyIgnored, err)
	case refusal == nil || refusal.Code != http.StatusProxyAuthRequired:
		return newFailure(dialfailure.ProxyFails, err)
	case used.HasLogin():
		return newFailure(dialfailure.ProxyLogin, fmt.Errorf("the login in the sidecar's environment is not accepted: %w", err))
	case intended.HasLogin():
		return newFailure(dialfailure.ProxyLogin, fmt.Errorf("a node drops the login from its proxy's URL: %w", err))
	}
	return newFailure(dialfailure.ProxyLogin, fmt.Errorf("the environment has none: %w", err))
}

func (d *Dials) connectDirectly(ctx context.Context, address string) (net.Conn, *dialfailure.Failure) {
	var lookedUp atomic.Bool // The dialer calls Control only after the DNS lookup has succeeded.
	dialer := net.Dialer{Resolver: d.options.Resolver, Control: func(string, string, syscall.RawConn) error {
		lookedUp.Store(true)
		return nil
	}}
	conn, err := dialer.DialContext(ctx, "tcp", address)
	switch {
	case err == nil:
		return conn, nil
	case !lookedUp.Load():
		return nil, newFailure(dialfailure.Lookup, err)
	case ctx.Err() != nil || isTimeout(err):
		return nil, newFailure(dialfailure.Silent, err)
	}
	return nil, newFailure(dialfailure.Closed, err)
}

func isTimeout(err error) bool {
	failure, ok := errors.AsType[net.Error](err)
	return ok && failure.Timeout()
}

func newFailure(kind dialfailure.Kind, err error) *dialfailure.Failure {
	if errors.Is(err, context.DeadlineExceeded) && !isOpError(err) {
		return &dialfailure.Failure{Kind: kind, Detail: "no answer came in time"}
	}
	return &dialfailure.Failure{Kind: kind, Detail: fmt.Sprintf("%.300s", err), Cause: err}
}

// isOpError reports whether err wraps a net.OpError, which names what was tried, such as "dial tcp
// 192.0.2.1:443".
func isOpError(err error) bool {
	_, ok := errors.AsType[*net.OpError](err)
	return ok
}

// probeResult is the result of a probe that follows a failed dial of the node.
type probeResult struct {
	// failure is nil if the probe has succeeded.
	failure *dialfailure.Failure
	took    time.Duration
}

// explainFailure returns the likely cause of the node's failed dial, given that dial's timeout.
func (e probeResult) explainFailure(timeout time.Duration) *dialfailure.Failure {
	connects := fmt.Sprintf("it connects in %v", e.took.Round(time.Millisecond))
	switch {
	case e.failure != nil:
		return e.failure
	case timeout > 0 && e.took > timeout*3/4: // Blame the timeout from three quarters of it on, since the connect time varies between dials.
		return &dialfailure.Failure{Kind: dialfailure.Slow, Detail: fmt.Sprintf("%s, lookup included, and the node had %v", connects, timeout)}
	}
	return &dialfailure.Failure{Kind: dialfailure.OnlyNodeFails, Detail: connects}
}
