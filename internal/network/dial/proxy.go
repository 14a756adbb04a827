package dial

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
)

// maxProxyResponseBytes limits a proxy's response to CONNECT.
const maxProxyResponseBytes = 64 << 10

// ProxySettings is the proxy block of the client file. Without a URL the environment names
// the proxy.
type ProxySettings struct {
	URL      string            `yaml:"url"`
	Username string            `yaml:"username"`
	Password string            `yaml:"password"`
	Headers  map[string]string `yaml:"headers"`
	TLS      TLSSettings       `yaml:"tls"`
}

// Proxy opens connections through an HTTP proxy.
type Proxy struct {
	address string
	tls     *tls.Config // nil: plaintext
	headers http.Header
}

// ProxyFor returns the proxy that the settings require for an endpoint, or nil if there is none.
func (s *ProxySettings) ProxyFor(ctx context.Context, to Endpoint, warnings *[]string) (*Proxy, error) {
	if s == nil || IsUnix(to.Address) {
		return nil, nil
	}
	at, err := s.proxyURLFor(to)
	if at == nil {
		return nil, err
	}
	return s.newProxy(ctx, at, warnings)
}

func (s *ProxySettings) newProxy(ctx context.Context, at *url.URL, warnings *[]string) (_ *Proxy, err error) {
	p, port := &Proxy{headers: http.Header{}}, "80"
	if at.Scheme == "https" {
		if p.tls, err = s.TLS.Config(ctx, warnings); err != nil {
			return nil, fmt.Errorf("proxy: %w", err)
		}
		p.tls.ServerName, port = at.Hostname(), "443"
	}
	p.address = net.JoinHostPort(at.Hostname(), cmp.Or(at.Port(), port))
	if password, _ := at.User.Password(); at.User != nil || s.Username != "" {
		p.headers.Set("Proxy-Authorization", BasicAuthHeader(cmp.Or(s.Username, at.User.Username()), cmp.Or(s.Password, password)))
	}
	for name, value := range s.Headers {
		p.headers.Set(name, value)
	}
	return p, nil
}

func (s *ProxySettings) proxyURLFor(to Endpoint) (*url.URL, error) {
	if s.URL == "" {
		return proxyVariable(to.url().Scheme).proxyURLFor(to.url())
	}
	at, err := parseTunnelProxy(s.URL)
	if err != nil {
		return nil, fmt.Errorf("proxy.url: %w", err)
	}
	return at, nil
}

// Dial opens a tunnel to an address with HTTP CONNECT. It gives up when the context ends.
func (p *Proxy) Dial(ctx context.Context, address string) (net.Conn, error) {
	raw, err := (&net.Dialer{}).DialContext(ctx, "tcp", p.address)
	if err != nil {
		return nil, fmt.Errorf("proxy: %w", err)
	}
	defer context.AfterFunc(ctx, func() { _ = raw.Close() })()
	conn := raw
	if p.tls != nil {
		conn = tls.Client(raw, p.tls)
	}
	request := &http.Request{Method: http.MethodConnect, URL: &url.URL{Opaque: address}, Host: address, Header: p.headers}
	received := bufio.NewReader(io.LimitReader(conn, maxProxyResponseBytes))
	var answer *http.Response
	if err = request.Write(conn); err == nil {
		answer, err = http.ReadResponse(received, request) //nolint:bodyclose // The body is the tunnel.
	}
	if err == nil && answer.StatusCode/100 != 2 {
		err = &ProxyRefusal{Code: answer.StatusCode, status: answer.Status}
	}
	if err != nil {
		_ = raw.Close()
		return nil, fmt.Errorf("proxy %s: %w", p.address, err)
	}
	return tunnel{conn, io.MultiReader(io.LimitReader(received, int64(received.Buffered())), conn)}, nil
}

// tunnel is a connection through a proxy. It first returns the bytes that were buffered while reading
// the proxy's response.
type tunnel struct {
	net.Conn
	received io.Reader
}

func (t tunnel) Read(p []byte) (int, error) { return t.received.Read(p) }

// NetConn returns the connection to the proxy, for setting options of its socket.
func (t tunnel) NetConn() net.Conn { return t.Conn }
