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

	"github.com/slim-cp/slim-cp/internal/dial"
	"github.com/slim-cp/slim-cp/internal/shorten"
)

const (
	// connectTimeout leaves time for a second name server, within passOverAfter.
	connectTimeout = 3 * time.Second
	// keepIdle is below the time after which a replica closes an idle connection.
	keepIdle = 10 * time.Second
	// maxConnections is as many as a browser would open. An admin listener has few.
	maxConnections = 6
	// maxAnswerBytes is several times the largest map.
	maxAnswerBytes = 32 << 20
	// maxQuoted bounds what an error quotes of an answer, in bytes.
	maxQuoted = 300
)

// errLogin says that a replica does not accept the user's credentials.
var errLogin = errors.New("login failed")

// replica is one admin listener.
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
		TLSHandshakeTimeout: answerTimeout, IdleConnTimeout: keepIdle,
		MaxConnsPerHost: maxConnections, MaxIdleConnsPerHost: maxConnections,
	}
	if endpoint.TLS != nil {
		r.base.Scheme, r.transport.TLSClientConfig = "https", endpoint.TLS.Clone()
		r.transport.TLSClientConfig.ServerName = endpoint.ServerName
	}
	return r
}

// answer is what a replica has said. It is read whole, so that another replica can still be asked if it
// breaks off.
type answer struct {
	from   string
	status int
	header http.Header
	body   []byte
}

// text describes an answer for an error.
func (a *answer) text() string {
	return fmt.Sprintf("%s (status %d)", shorten.Text(strings.TrimSpace(string(a.body)), maxQuoted, "..."), a.status)
}

// get returns an error where another replica may do better. It follows no redirect, so the credentials
// go nowhere else.
func (r *replica) get(ctx context.Context, limit time.Duration, path, query string) (*answer, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("no answer within %v", limit))
	defer cancel()
	target := r.base
	target.Path, target.RawQuery = "/console/"+path, query
	request := &http.Request{Method: http.MethodGet, URL: &target, Header: http.Header{"User-Agent": {r.endpoint.UserAgent}}}
	// The proxy has ruled out DNS rebinding. Told so, a replica without TLS accepts any name for its host.
	request.Header.Set("Sec-Fetch-Site", "same-origin")
	if r.endpoint.Authorization != "" {
		request.Header.Set("Authorization", r.endpoint.Authorization)
	}
	response, err := r.transport.RoundTrip(request.WithContext(ctx))
	if err != nil {
		return nil, explained(err)
	}
	defer response.Body.Close()
	got := &answer{from: r.endpoint.Address, status: response.StatusCode, header: response.Header}
	got.body, err = io.ReadAll(io.LimitReader(response.Body, maxAnswerBytes+1))
	switch {
	case err != nil:
		return nil, err
	case len(got.body) > maxAnswerBytes:
		return nil, fmt.Errorf("the answer has more than %d bytes", maxAnswerBytes)
	case got.status == http.StatusUnauthorized:
		return nil, fmt.Errorf("%w: %s", errLogin, got.text())
	case got.status >= http.StatusInternalServerError:
		return nil, errors.New(got.text())
	}
	return got, nil
}

// explained says what the failure of a request means, where its own words do not.
func explained(err error) error {
	if alert, ok := errors.AsType[*net.OpError](err); ok && alert.Op == "remote error" { // The replica has ended TLS.
		return fmt.Errorf("%w: %w", errLogin, alert.Err)
	}
	if errors.Is(err, io.EOF) {
		return errors.New("it has closed the connection, as a port for gRPC would")
	}
	return err
}
