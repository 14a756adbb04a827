package consoleproxy

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/internal/network/admin"
)

const (
	// requestTimeout is how long a browser may take to send a request. maxHeaderBytes bounds the
	// request's headers.
	requestTimeout = 5 * time.Second
	maxHeaderBytes = 64 << 10
	// writeTimeout bounds the time for trying all replicas and writing the response to the browser.
	writeTimeout = time.Minute
	idleTimeout  = time.Minute
)

// consolePath matches what may follow the secret: nothing for the page, one of its files, or a query.
var consolePath = regexp.MustCompile(`^(|[\w-]+\.\w+|api/[\w-]+)$`)

// forwardedHeaders are the headers of a replica's response that are copied to the browser.
var forwardedHeaders = []string{"Content-Type", "Content-Security-Policy", "Cache-Control", "Location", "Server-Timing"}

// Proxy serves the console on loopback.
type Proxy struct {
	replicas *Replicas
	listener net.Listener
	secret   string
}

// Listen returns a Proxy that listens on a port of 127.0.0.1, or on any free port if port is 0.
func Listen(port uint16, replicas *Replicas) (*Proxy, error) {
	listener, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(int(port))))
	if err != nil {
		return nil, err
	}
	return &Proxy{replicas: replicas, listener: listener, secret: rand.Text()}, nil
}

// URL returns the address of the console, which contains the secret.
func (p *Proxy) URL() string { return fmt.Sprintf("http://%s/%s/", p.listener.Addr(), p.secret) }

// Close frees the port.
func (p *Proxy) Close() { _ = p.listener.Close() }

// Serve serves the console until the context ends, and then returns nil.
func (p *Proxy) Serve(ctx context.Context) error {
	server := &http.Server{
		Handler:           http.HandlerFunc(p.handle),
		BaseContext:       func(net.Listener) context.Context { return ctx },
		ReadHeaderTimeout: requestTimeout, ReadTimeout: requestTimeout, WriteTimeout: writeTimeout, IdleTimeout: idleTimeout,
		MaxHeaderBytes: maxHeaderBytes, ErrorLog: log.New(io.Discard, "", 0),
	}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	if err := server.Serve(p.listener); ctx.Err() == nil {
		return err
	}
	return nil
}

func (p *Proxy) handle(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Referrer-Policy", "no-referrer") // A link to another website must not leak the secret.
	w.Header().Set("Cross-Origin-Resource-Policy", "same-origin")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Via", "1.1 slim-cp-console") // The page then knows what has ended if no answer comes.
	secret, path, hasSlash := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	switch {
	case !admin.IsLoopbackHost(r.Host):
		http.Error(w, "the Host header must name a loopback address or localhost", http.StatusForbidden)
	case subtle.ConstantTimeCompare([]byte(secret), []byte(p.secret)) != 1 || !hasSlash:
		http.Error(w, `open the whole address that "slim-cp console" has printed: each run has a new one`, http.StatusForbidden)
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		w.Header().Set("Allow", "GET, HEAD")
		http.Error(w, "only GET and HEAD are served", http.StatusMethodNotAllowed)
	case !consolePath.MatchString(path):
		http.Error(w, "only the console is served", http.StatusNotFound)
	// Only API requests must be same-origin. The static files contain no data, and the browser reaches
	// the page from Launch's local file, which is another origin.
	case strings.HasPrefix(path, "api/") && admin.FromOtherSite(r.Header):
		http.Error(w, "requests of other sites are refused", http.StatusForbidden)
	default:
		p.forward(w, r, path)
	}
}

func (p *Proxy) forward(w http.ResponseWriter, r *http.Request, path string) {
	got, err := p.replicas.get(r.Context(), path, r.URL.RawQuery)
	if err != nil { // The page shows the error, and retries.
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	for _, name := range forwardedHeaders {
		if value := got.header.Get(name); value != "" {
			w.Header().Set(name, value)
		}
	}
	w.WriteHeader(got.status)
	_, _ = w.Write(got.body) // The browser may be gone.
}
