package operator

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
)

// maxProxyAnswer bounds a proxy's answer to CONNECT, in bytes.
const maxProxyAnswer = 64 << 10

// proxySettings is the proxy block of the client file. Without a URL the environment names
// the proxy.
type proxySettings struct {
	URL      string            `yaml:"url"`
	Username string            `yaml:"username"`
	Password string            `yaml:"password"`
	Headers  map[string]string `yaml:"headers"`
	TLS      tlsSettings       `yaml:"tls"`
}

// proxy opens connections through an HTTP proxy.
type proxy struct {
	address string
	tls     *tls.Config // nil: plaintext
	headers http.Header
}

// proxyFor returns the proxy through which an endpoint is reached, nil if there is none.
func (s *proxySettings) proxyFor(ctx context.Context, to endpoint, doubts *[]string) (*proxy, error) {
	if s == nil || strings.HasPrefix(to.address, unixScheme) {
		return nil, nil
	}
	at, err := s.locate(to)
	if err != nil || at != nil && (at.Hostname() == "" || at.Scheme != "http" && at.Scheme != "https") {
		return nil, errors.New("proxy.url: accepted are http://HOST:PORT and https://HOST:PORT") // The URL may hold a password.
	}
	if at == nil {
		return nil, nil
	}
	p, port := &proxy{headers: http.Header{}}, "80"
	if at.Scheme == "https" {
		if p.tls, err = s.TLS.clientConfig(ctx, doubts); err != nil {
			return nil, fmt.Errorf("proxy: %w", err)
		}
		p.tls.ServerName, port = at.Hostname(), "443"
	}
	p.address = net.JoinHostPort(at.Hostname(), cmp.Or(at.Port(), port))
	if password, _ := at.User.Password(); at.User != nil || s.Username != "" {
		p.headers.Set("Proxy-Authorization", basicAuthorization(cmp.Or(s.Username, at.User.Username()), cmp.Or(s.Password, password)))
	}
	for name, value := range s.Headers {
		p.headers.Set(name, value)
	}
	return p, nil
}

func (s *proxySettings) locate(to endpoint) (*url.URL, error) {
	switch {
	case strings.Contains(s.URL, "://"):
		return url.Parse(s.URL)
	case s.URL != "":
		return url.Parse("http://" + s.URL)
	case to.tls != nil:
		return http.ProxyFromEnvironment(&http.Request{URL: &url.URL{Scheme: "https", Host: to.address}})
	}
	return http.ProxyFromEnvironment(&http.Request{URL: &url.URL{Scheme: "http", Host: to.address}})
}

// dial asks the proxy for a tunnel to an address. It blocks until the context ends at most.
func (p *proxy) dial(ctx context.Context, address string) (net.Conn, error) {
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
	received := bufio.NewReader(io.LimitReader(conn, maxProxyAnswer))
	var answer *http.Response
	if err = request.Write(conn); err == nil {
		answer, err = http.ReadResponse(received, request) //nolint:bodyclose // The body is the tunnel.
	}
	if err == nil && answer.StatusCode/100 != 2 {
		err = fmt.Errorf("it answered %.100q", answer.Status)
	}
	if err != nil {
		_ = raw.Close()
		return nil, fmt.Errorf("proxy %s: %w", p.address, err)
	}
	return tunnel{conn, io.MultiReader(io.LimitReader(received, int64(received.Buffered())), conn)}, nil
}

// tunnel is a connection whose first bytes may have come with the proxy's answer.
type tunnel struct {
	net.Conn
	received io.Reader
}

func (t tunnel) Read(p []byte) (int, error) { return t.received.Read(p) }
