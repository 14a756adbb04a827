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

	"github.com/slim-cp/slim-cp/internal/sameorigin"
)

const (
	// requestTimeout is how long a browser may take to send a request, and maxHeaderBytes bounds that.
	requestTimeout = 5 * time.Second
	maxHeaderBytes = 64 << 10
	// writeTimeout is how long the replicas may take together, and the browser to read their answer.
	writeTimeout = time.Minute
	idleTimeout  = time.Minute
)

// consolePath matches what may follow the secret: nothing for the page, one of its files, or a query.
var consolePath = regexp.MustCompile(`^(|[\w-]+\.\w+|api/[\w-]+)$`)

// passedHeaders are those of a replica's answer that the browser gets.
var passedHeaders = []string{"Content-Type", "Content-Security-Policy", "Cache-Control", "Location"}

// Proxy serves the console on loopback.
type Proxy struct {
	replicas *Replicas
	listener net.Listener
	secret   string
}

// Listen takes a port of 127.0.0.1, or any free one for 0.
func Listen(port uint16, replicas *Replicas) (*Proxy, error) {
	listener, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(int(port))))
	if err != nil {
		return nil, err
	}
	return &Proxy{replicas: replicas, listener: listener, secret: rand.Text()}, nil
}

// URL returns the address of the console. It holds the secret.
func (p *Proxy) URL() string { return fmt.Sprintf("http://%s/%s/", p.listener.Addr(), p.secret) }

// Close frees the port.
func (p *Proxy) Close() { _ = p.listener.Close() }

// Serve blocks until the context ends, which is no error.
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
	w.Header().Set("Referrer-Policy", "no-referrer") // A link to another site must not tell it the secret.
	w.Header().Set("Cross-Origin-Resource-Policy", "same-origin")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	secret, path, hasSlash := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	switch {
	case !sameorigin.NamesLoopback(r.Host):
		http.Error(w, "the Host header must name a loopback address or localhost", http.StatusForbidden)
	case subtle.ConstantTimeCompare([]byte(secret), []byte(p.secret)) != 1 || !hasSlash:
		http.Error(w, `open the whole address that "slim-cp console" has printed: each run has a new one`, http.StatusForbidden)
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		w.Header().Set("Allow", "GET, HEAD")
		http.Error(w, "only GET and HEAD are served", http.StatusMethodNotAllowed)
	case !consolePath.MatchString(path):
		http.Error(w, "only the console is served", http.StatusNotFound)
	// The files hold no data, and the browser comes to the page from the file of Launch, which is another site.
	case strings.HasPrefix(path, "api/") && sameorigin.FromOtherSite(r.Header):
		http.Error(w, "requests of other sites are refused", http.StatusForbidden)
	default:
		p.passOn(w, r, path)
	}
}

func (p *Proxy) passOn(w http.ResponseWriter, r *http.Request, path string) {
	got, err := p.replicas.get(r.Context(), path, r.URL.RawQuery)
	if err != nil { // The page shows the text, and asks again.
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	for _, name := range passedHeaders {
		if value := got.header.Get(name); value != "" {
			w.Header().Set(name, value)
		}
	}
	w.WriteHeader(got.status)
	_, _ = w.Write(got.body) // The browser may be gone.
}
