package consoleproxy

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/network/dial"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

const login = "Bearer good"

// fakeAdmin is an admin listener that answers with its name, and remembers what it was asked.
type fakeAdmin struct {
	*httptest.Server
	mu    sync.Mutex
	asked []*http.Request
	// fault answers in its place, if it is set.
	fault http.HandlerFunc
}

func startAdmin(t *testing.T, name string) *fakeAdmin {
	t.Helper()
	listener, err := net.Listen("tcp", process.Loopback(process.FreePort(t)))
	if err != nil {
		t.Fatal(err)
	}
	a := &fakeAdmin{}
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		a.mu.Lock()
		a.asked = append(a.asked, r)
		fault := a.fault
		a.mu.Unlock()
		switch {
		case fault != nil:
			fault(w, r)
		case r.Header.Get("Authorization") != login:
			w.Header().Set("WWW-Authenticate", "Bearer")
			http.Error(w, "the token has expired", http.StatusUnauthorized)
		default:
			w.Header().Set("Content-Security-Policy", "default-src 'self'")
			w.Header().Set("Set-Cookie", "session=1")
			fmt.Fprint(w, name)
		}
	})
	a.Server = &httptest.Server{Listener: listener, Config: &http.Server{Handler: handler, ReadHeaderTimeout: time.Second}}
	a.Start()
	t.Cleanup(a.Close)
	return a
}

func (a *fakeAdmin) requests() []*http.Request {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.asked)
}

func (a *fakeAdmin) fail(fault http.HandlerFunc) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.fault = fault
}

func (a *fakeAdmin) endpoint(authorization string) dial.Endpoint {
	return dial.Endpoint{Address: a.Listener.Addr().String(), Authorization: authorization}
}

func fixed(endpoints ...dial.Endpoint) *Replicas {
	return NewReplicas(func() ([]dial.Endpoint, error) { return endpoints, nil })
}

func startProxy(t *testing.T, replicas *Replicas) *Proxy {
	t.Helper()
	p, err := Listen(uint16(process.FreePort(t)), replicas) //nolint:gosec // It is a port.
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- p.Serve(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("it ended with %v", err)
		}
	})
	return p
}

// ask sends a request such as "GET /SECRET/api/map" as it is written. Headers alternate between name and value.
func ask(t *testing.T, p *Proxy, line string, headers ...string) (status int, header http.Header, body string) {
	t.Helper()
	method, target, _ := strings.Cut(strings.ReplaceAll(line, "SECRET", p.secret), " ")
	request := &http.Request{Method: method, URL: &url.URL{Scheme: "http", Host: p.listener.Addr().String(), Opaque: target}, Header: http.Header{}}
	for pair := range slices.Chunk(headers, 2) {
		request.Header.Set(pair[0], pair[1])
	}
	request.Host = request.Header.Get("Host")
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	content, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, response.Header, string(content)
}

func TestPagesArePassedOnWithTheUsersCredentials(t *testing.T) {
	admin := startAdmin(t, "cp-1")
	p := startProxy(t, fixed(admin.endpoint(login)))
	for i, path := range []string{"", "main.js", "api/audit", "api/node?node=a%2F1"} {
		status, header, body := ask(t, p, "GET /SECRET/"+path, "Cookie", "other=1", "Authorization", "Bearer other", "Sec-Fetch-Site", "same-origin")
		if status != http.StatusOK || body != "cp-1" {
			t.Fatalf("%q: %d %s", path, status, body)
		}
		if header.Get("Content-Security-Policy") == "" || header.Get("Referrer-Policy") != "no-referrer" || header.Get("Set-Cookie") != "" {
			t.Errorf("%q: the browser gets %v", path, header)
		}
		if asked := admin.requests()[i]; asked.RequestURI != "/console/"+path || asked.Header.Get("Cookie") != "" {
			t.Errorf("%q: the replica gets %s %v", path, asked.RequestURI, asked.Header)
		}
	}
	if status, _, body := ask(t, p, "GET /SECRET/", "Sec-Fetch-Site", "cross-site", "Host", "localhost:8054"); status != http.StatusOK {
		t.Errorf("a link to the page, through a tunnel: %d %s", status, body)
	}
}

func TestOtherRequestsReachNoReplica(t *testing.T) {
	admin := startAdmin(t, "cp-1")
	p, other := startProxy(t, fixed(admin.endpoint(login))), startProxy(t, fixed())
	for _, c := range []struct {
		line    string
		headers []string
		want    int
	}{
		{"GET /", nil, http.StatusForbidden},
		{"GET /console/api/map", nil, http.StatusForbidden},
		{"GET /" + other.secret + "/api/map", nil, http.StatusForbidden},
		{"GET /" + p.secret[1:] + "/api/map", nil, http.StatusForbidden},
		{"GET /" + p.secret[:1] + "/api/map", nil, http.StatusForbidden},
		{"GET /SECRET/api/map", []string{"Host", "rebound.example"}, http.StatusForbidden},
		{"GET /SECRET/api/map", []string{"Origin", "http://127.0.0.1:8080"}, http.StatusForbidden},
		{"GET /SECRET/api/map", []string{"Sec-Fetch-Site", "same-site"}, http.StatusForbidden}, // another port of 127.0.0.1
		{"GET /SECRET/api/map", []string{"Sec-Fetch-Site", "cross-site"}, http.StatusForbidden},
		{"POST /SECRET/api/map", nil, http.StatusMethodNotAllowed},
		{"GET /SECRET/metrics", nil, http.StatusNotFound},
		{"GET /SECRET/../metrics", nil, http.StatusNotFound},
		{"GET /SECRET/%2e%2e/debug/pprof/heap", nil, http.StatusNotFound},
		{"GET /SECRET/api/..%2f..%2fmetrics", nil, http.StatusNotFound},
		{"GET /SECRET/api/%252e%252e", nil, http.StatusNotFound},
		{"GET /SECRET//api/map", nil, http.StatusNotFound},
	} {
		if status, _, body := ask(t, p, c.line, c.headers...); status != c.want || strings.Contains(body, p.secret) {
			t.Errorf("%s %q: %d %s, want %d", c.line, c.headers, status, body, c.want)
		}
	}
	if asked := admin.requests(); len(asked) > 0 {
		t.Errorf("the replica was asked for %s", asked[0].RequestURI)
	}
}

func TestCredentialsFollowNoRedirect(t *testing.T) {
	admin, other := startAdmin(t, "cp-1"), startAdmin(t, "other")
	admin.fail(func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, other.URL, http.StatusFound) })
	status, _, body := ask(t, startProxy(t, fixed(admin.endpoint(login))), "GET /SECRET/api/map")
	if status != http.StatusFound || len(other.requests()) > 0 {
		t.Errorf("%d %s, and the other server has had %d requests", status, body, len(other.requests()))
	}
}

func TestNextReplicaTakesOver(t *testing.T) {
	for name, fault := range map[string]func(*fakeAdmin){
		"dead": (*fakeAdmin).Close,
		"starting": func(a *fakeAdmin) {
			a.fail(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) })
		},
		"broken off": func(a *fakeAdmin) {
			a.fail(func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Content-Length", "100") })
		},
		"silent": func(a *fakeAdmin) { a.fail(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			first, second := startAdmin(t, "cp-1"), startAdmin(t, "cp-2")
			p := startProxy(t, fixed(first.endpoint(login), second.endpoint(login)))
			want := func(name string) {
				if status, _, body := ask(t, p, "GET /SECRET/api/map"); body != name {
					t.Errorf("%d %s, want the answer of %s", status, body, name)
				}
			}
			want("cp-1")
			fault(first)
			want("cp-2")
			first.fail(nil)
			want("cp-2") // The page does not go to and fro between two copies of the state.
		})
	}
}

func TestErrorIsTheSameWhicheverReplicaIsAskedFirst(t *testing.T) {
	first, second := startAdmin(t, "cp-1"), startAdmin(t, "cp-2")
	first.Close()
	second.Close()
	_, forwards := fixed(first.endpoint(login), second.endpoint(login)).Check(t.Context())
	_, backwards := fixed(second.endpoint(login), first.endpoint(login)).Check(t.Context())
	if !errors.Is(forwards, ErrUnavailable) || fmt.Sprint(forwards) != fmt.Sprint(backwards) {
		t.Errorf("the errors are\n%v\n%v", forwards, backwards)
	}
}

func TestRenewedTokenIsUsed(t *testing.T) {
	admin, tokens := startAdmin(t, "cp-1"), []string{"Bearer expired", login}
	p := startProxy(t, NewReplicas(func() ([]dial.Endpoint, error) {
		endpoint := admin.endpoint(tokens[0])
		tokens = tokens[1:]
		return []dial.Endpoint{endpoint}, nil
	}))
	// After a 401 the page would ask its user for a token.
	if status, _, body := ask(t, p, "GET /SECRET/api/map"); status != http.StatusBadGateway || !strings.Contains(body, "the token has expired") {
		t.Errorf("with the old token: %d %s", status, body)
	}
	for range 2 {
		if status, _, body := ask(t, p, "GET /SECRET/api/map"); status != http.StatusOK {
			t.Errorf("with the new token: %d %s", status, body)
		}
	}
}

func TestCheckSaysWhyThereIsNoConsole(t *testing.T) {
	admin, dead := startAdmin(t, "cp-1"), startAdmin(t, "cp-2")
	dead.Close()
	if _, err := fixed(dead.endpoint(login)).Check(t.Context()); !errors.Is(err, ErrUnavailable) || !strings.Contains(err.Error(), "refused") {
		t.Errorf("a dead replica: %v", err)
	}
	if _, err := fixed(dead.endpoint(""), admin.endpoint("")).Check(t.Context()); errors.Is(err, ErrUnavailable) || !strings.Contains(fmt.Sprint(err), "expired") {
		t.Errorf("wrong credentials: %v", err)
	}
	admin.fail(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "alice has no role", http.StatusForbidden) })
	if _, err := fixed(admin.endpoint(login)).Check(t.Context()); errors.Is(err, ErrUnavailable) || !strings.Contains(fmt.Sprint(err), "no role") {
		t.Errorf("no role: %v", err)
	}
}

func TestCheckSaysThatACertificateIsMissing(t *testing.T) {
	listener, err := net.Listen("tcp", process.Loopback(process.FreePort(t)))
	if err != nil {
		t.Fatal(err)
	}
	server := &httptest.Server{
		Listener: listener, Config: &http.Server{ReadHeaderTimeout: time.Second, ErrorLog: log.New(io.Discard, "", 0)},
		// With TLS 1.2 the refusal is part of the handshake, and no write of the client can overtake it.
		TLS: &tls.Config{ClientAuth: tls.RequireAnyClientCert, MinVersion: tls.VersionTLS12, MaxVersion: tls.VersionTLS12},
	}
	server.StartTLS()
	defer server.Close()
	trust := &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS12}
	trust.RootCAs.AddCert(server.Certificate())
	if _, err := fixed(dial.Endpoint{Address: listener.Addr().String(), TLS: trust}).Check(t.Context()); !errors.Is(err, errRefused) {
		t.Errorf("the user is told: %v", err)
	}
}

func TestCertificateMustHaveTheServerName(t *testing.T) {
	listener, err := net.Listen("tcp", process.Loopback(process.FreePort(t)))
	if err != nil {
		t.Fatal(err)
	}
	server := &httptest.Server{Listener: listener, Config: &http.Server{ReadHeaderTimeout: time.Second, ErrorLog: log.New(io.Discard, "", 0)}}
	server.StartTLS()
	defer server.Close()
	trust := &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS12}
	trust.RootCAs.AddCert(server.Certificate())
	endpoint := dial.Endpoint{Address: listener.Addr().String(), TLS: trust, ServerName: "other.test"}
	if _, err := fixed(endpoint).Check(t.Context()); !strings.Contains(fmt.Sprint(err), "not other.test") {
		t.Errorf("the user is told: %v", err)
	}
}

func TestBrowserGetsTheSecretInAPrivateFile(t *testing.T) {
	const address = "http://127.0.0.1:1/SECRET/"
	folder := t.TempDir()
	script, arguments := filepath.Join(folder, "browser"), filepath.Join(folder, "arguments")
	if err := os.WriteFile(script, fmt.Appendf(nil, `printf %%s "$*" > %q; exit 3`, arguments), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("BROWSER", "sh "+script)
	ended := make(chan error, 1)
	remove := Launch(address, func(err error) { ended <- err })
	if err := <-ended; !strings.Contains(err.Error(), "exit status 3") {
		t.Fatalf("the user is told: %v", err)
	}
	given, err := os.ReadFile(arguments)
	page, isFile := strings.CutPrefix(string(given), "file://")
	if err != nil || !isFile || strings.Contains(page, "SECRET") {
		t.Fatalf("the browser has the arguments %q, %v", given, err)
	}
	if content, err := os.ReadFile(page); !strings.Contains(string(content), "url="+address) {
		t.Errorf("the page is %s, %v", content, err)
	}
	for _, path := range []string{page, filepath.Dir(page)} {
		if info, err := os.Stat(path); err != nil || info.Mode().Perm()&0o077 != 0 {
			t.Errorf("others can read %s: %v", path, err)
		}
	}
	remove()
	if _, err := os.Stat(filepath.Dir(page)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the folder is left: %v", err)
	}
}
