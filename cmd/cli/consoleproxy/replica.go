package consoleproxy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/internal/network/dial"
	"github.com/slim-cp/slim-cp/internal/text/shorten"
)

const (
	// connectTimeout leaves time to try a second DNS server, and is still below failoverTimeout.
	connectTimeout = 3 * time.Second
	// idleConnTimeout is shorter than the time after which a replica closes an idle connection.
	idleConnTimeout = 10 * time.Second
	// maxConnections limits the connections to one replica to as many as a browser would open. An admin
	// listener accepts only a few.
	maxConnections = 6
	// maxAnswerBytes bounds a replica's response. It is several times the size of the console's largest map.
	maxAnswerBytes = 32 << 20
	// maxQuotedBytes bounds how much of a response's body an error quotes.
	maxQuotedBytes = 300
)

// errLogin means that a replica does not accept the user's credentials.
var errLogin = errors.New("login failed")

// replica is the HTTP client for one replica's admin listener.
type replica struct {
	endpoint  dial.Endpoint
	base      url.URL
	transport *http.Transport
}

func newReplica(endpoint dial.Endpoint) *replica {
	r := &replica{endpoint: endpoint, base: url.URL{Scheme: "http", Host: endpoint.Address}}
	network, address := "tcp", endpoint.Address
	if path, isUnix := strings.CutPrefix(address, "unix://"); isUnix {
		network, address, r.base.Host = "unix", path, "localhost"
	}
	r.transport = &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return (&net.Dialer{Timeout: connectTimeout}).DialContext(ctx, network, address)
		},
		TLSHandshakeTimeout: answerTimeout, IdleConnTimeout: idleConnTimeout,
		MaxConnsPerHost: maxConnections, MaxIdleConnsPerHost: maxConnections,
	}
	if endpoint.TLS != nil {
		r.base.Scheme, r.transport.TLSClientConfig = "https", endpoint.TLS.Clone()
		r.transport.TLSClientConfig.ServerName = endpoint.ServerName
	}
	return r
}

// bufferedResponse is a replica's HTTP response. It is read completely before it is forwarded, so that
// another replica can still be tried if it breaks off.
type bufferedResponse struct {
	replicaAddress string
	status         int
	header         http.Header
	body           []byte
}

// errorText returns the shortened body and the status of a response, for an error message.
func (a *bufferedResponse) errorText() string {
	return fmt.Sprintf("%s (status %d)", shorten.Text(strings.TrimSpace(string(a.body)), maxQuotedBytes, "..."), a.status)
}

// get fetches a path of the console from this replica. It returns an error for any failure at which
// another replica should be tried. It follows no redirect, so that the credentials go nowhere else.
func (r *replica) get(ctx context.Context, limit time.Duration, path, query string) (*bufferedResponse, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("no answer within %v", limit))
	defer cancel()
	target := r.base
	target.Path, target.RawQuery = "/console/"+path, query
	request := &http.Request{Method: http.MethodGet, URL: &target, Header: http.Header{"User-Agent": {r.endpoint.UserAgent}}}
	// This header makes a replica without TLS skip its check of the Host header. That is safe, since
	// the proxy has already ruled out DNS rebinding.
	request.Header.Set("Sec-Fetch-Site", "same-origin")
	if r.endpoint.Authorization != "" {
		request.Header.Set("Authorization", r.endpoint.Authorization)
	}
	response, err := r.transport.RoundTrip(request.WithContext(ctx))
	if err != nil {
		return nil, explainError(err)
	}
	defer response.Body.Close()
	got := &bufferedResponse{replicaAddress: r.endpoint.Address, status: response.StatusCode, header: response.Header}
	got.body, err = io.ReadAll(io.LimitReader(response.Body, maxAnswerBytes+1))
	switch {
	case err != nil:
		return nil, err
	case len(got.body) > maxAnswerBytes:
		return nil, fmt.Errorf("the answer has more than %d bytes", maxAnswerBytes)
	case got.status == http.StatusUnauthorized:
		return nil, fmt.Errorf("%w: %s", errLogin, got.errorText())
	case got.status >= http.StatusInternalServerError:
		return nil, errors.New(got.errorText())
	}
	return got, nil
}

// explainError rewrites the errors of a request whose own text is unclear: a TLS alert, and a closed connection.
func explainError(err error) error {
	if alert, ok := errors.AsType[*net.OpError](err); ok && alert.Op == "remote error" { // The replica has sent a TLS alert.
		return fmt.Errorf("%w: %w", errLogin, alert.Err)
	}
	if errors.Is(err, io.EOF) {
		return errors.New("it has closed the connection, as a port for gRPC would")
	}
	return err
}
