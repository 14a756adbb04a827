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
	"sync/atomic"
	"syscall"
	"time"

	"github.com/slim-cp/slim-cp/internal/dial"
	"github.com/slim-cp/slim-cp/internal/dialfailure"
)

// Probe dials a link's endpoint, such as https://hub.example.org:443, by the way that the node's links take.
// It returns nil once TCP and TLS have succeeded, and otherwise a *dialfailure.Failure. Only the context
// bounds it.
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

// parseEndpoint adds the port of the scheme, if there is none.
func parseEndpoint(endpoint string) (*url.URL, bool) {
	at, err := url.Parse(endpoint)
	if err != nil || at.Hostname() == "" {
		return nil, false
	}
	port, known := map[string]string{"http": "80", "https": "443"}[at.Scheme]
	return &url.URL{Scheme: at.Scheme, Host: net.JoinHostPort(at.Hostname(), cmp.Or(at.Port(), port))}, known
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
		return failed(dialfailure.Handshake, err)
	}
	return nil
}

// connect takes the steps of a dial that come before TLS.
func (d *Dials) connect(ctx context.Context, endpoint *url.URL) (net.Conn, *dialfailure.Failure) {
	meant, err := dial.LinkProxy(ctx, endpoint)
	proxy := meant
	if !d.options.Tunnel {
		proxy, err = dial.NodeProxy(ctx, endpoint)
	}
	switch {
	case err != nil:
		return nil, failed(dialfailure.ProxyFails, fmt.Errorf("its URL in the environment is wrong, in %w", err))
	case proxy == nil:
		return d.connectDirectly(ctx, endpoint.Host)
	}
	conn, err := proxy.Dial(ctx, endpoint.Host)
	if err != nil {
		return nil, proxyFailure(cmp.Or(ctx.Err(), err), proxy, meant)
	}
	return conn, nil
}

// blameUnsetProxy renames the failure of a direct dial by a tunnel that knows no proxy at all. A site has a
// tunnel because it has a proxy, so most likely only the node was given the variables.
func (d *Dials) blameUnsetProxy(failure *dialfailure.Failure, endpoint *url.URL) *dialfailure.Failure {
	gotNoConnection := failure != nil && failure.Kind != dialfailure.Handshake
	if !gotNoConnection || !d.options.Tunnel || dial.NamesProxy(endpoint.Scheme) {
		return failure
	}
	return &dialfailure.Failure{Kind: dialfailure.ProxyUnset, Detail: failure.Detail, Cause: failure.Cause}
}

// proxyFailure compares the proxy that has failed with the one that the environment means, which may be none.
func proxyFailure(err error, used, meant *dial.Proxy) *dialfailure.Failure {
	refusal, _ := errors.AsType[*dial.ProxyRefusal](err)
	switch {
	case meant == nil:
		return failed(dialfailure.NoProxyIgnored, err)
	case refusal == nil || refusal.Code != http.StatusProxyAuthRequired:
		return failed(dialfailure.ProxyFails, err)
	case used.HasLogin():
		return failed(dialfailure.ProxyLogin, fmt.Errorf("the login in the sidecar's environment is not accepted: %w", err))
	case meant.HasLogin():
		return failed(dialfailure.ProxyLogin, fmt.Errorf("a node drops the login from its proxy's URL: %w", err))
	}
	return failed(dialfailure.ProxyLogin, fmt.Errorf("the environment has none: %w", err))
}

func (d *Dials) connectDirectly(ctx context.Context, address string) (net.Conn, *dialfailure.Failure) {
	var lookedUp atomic.Bool // The hook runs once there is an address to connect to.
	dialer := net.Dialer{Resolver: d.options.Resolver, Control: func(string, string, syscall.RawConn) error {
		lookedUp.Store(true)
		return nil
	}}
	conn, err := dialer.DialContext(ctx, "tcp", address)
	switch {
	case err == nil:
		return conn, nil
	case !lookedUp.Load():
		return nil, failed(dialfailure.Lookup, err)
	case ctx.Err() != nil || isTimeout(err):
		return nil, failed(dialfailure.Silent, err)
	}
	return nil, failed(dialfailure.Closed, err)
}

func isTimeout(err error) bool {
	failure, ok := errors.AsType[net.Error](err)
	return ok && failure.Timeout()
}

func failed(kind dialfailure.Kind, err error) *dialfailure.Failure {
	if errors.Is(err, context.DeadlineExceeded) && !isOperation(err) {
		return &dialfailure.Failure{Kind: kind, Detail: "no answer came in time"}
	}
	return &dialfailure.Failure{Kind: kind, Detail: fmt.Sprintf("%.300s", err), Cause: err}
}

// isOperation reports whether an error names what was tried, such as "dial tcp 192.0.2.1:443".
func isOperation(err error) bool {
	_, ok := errors.AsType[*net.OpError](err)
	return ok
}

// examination is the result of a probe that follows a failed dial of the node.
type examination struct {
	// failure is nil if the probe has succeeded.
	failure *dialfailure.Failure
	took    time.Duration
}

// verdict says why a dial of the node with some timeout has failed.
func (e examination) verdict(timeout time.Duration) *dialfailure.Failure {
	connects := fmt.Sprintf("it connects in %v", e.took.Round(time.Millisecond))
	switch {
	case e.failure != nil:
		return e.failure
	case timeout > 0 && e.took > timeout*3/4: // The time differs from one dial to the next.
		return &dialfailure.Failure{Kind: dialfailure.Slow, Detail: fmt.Sprintf("%s, lookup included, and the node had %v", connects, timeout)}
	}
	return &dialfailure.Failure{Kind: dialfailure.NodeAlone, Detail: connects}
}
