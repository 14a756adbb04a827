package admin

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/slim-cp/slim-cp/internal/network/budget"
)

const (
	// headerTimeout bounds the time to receive a request's headers, and its body, which no handler reads.
	headerTimeout = 5 * time.Second
	// idleTimeout is how long a connection may wait for its next request. It is shorter than the time
	// after which package budget closes the connection.
	idleTimeout = 15 * time.Second
	// writeTimeout bounds the time to write any response, and responseTimeout the time that a client
	// may take to read a response that is not a profile.
	writeTimeout    = maxProfileTime + 15*time.Second
	responseTimeout = 10 * time.Second
	// maxHeaderBytes bounds the headers of a request, including a token. net/http reads 4 KiB more.
	maxHeaderBytes = 12 << 10
	// stopTimeout bounds how long Close waits for requests in flight.
	stopTimeout = time.Second

	consolePath = "/console/"
)

// Options configure a Server.
type Options struct {
	// Live and Ready return the checks of the two probes. They must not block.
	Live, Ready func() []Check
	Metrics     prometheus.Gatherer
	Logger      hclog.Logger
	// Limit is the maximum number of connections.
	Limit int
	// Authorize returns why a caller may not read a resource, or nil if it may. It may block.
	Authorize func(r *http.Request, from net.Addr, resource Resource) *Refusal
	// TLS returns the settings for a caller that starts a TLS handshake.
	TLS func(*tls.ClientHelloInfo) (*tls.Config, error)
	// Console serves the files of the console, and ConsoleAPI its data.
	Console, ConsoleAPI http.Handler
	// ConsoleAudit serves the console's audit list, which needs a role of its own. It may be nil.
	ConsoleAudit http.Handler
	// Ending handles GET /ending, which a pod's preStop hook sends and which needs no authorization.
	// The response waits until Ending returns. It may be nil.
	Ending func()
}

// Server serves probes, metrics, profiles and the console on one listener.
type Server struct {
	http       *http.Server
	listener   net.Listener
	connBudget *budget.Connections
	logger     hclog.Logger
	serveDone  chan struct{}
	authorize  func(*http.Request, net.Addr, Resource) *Refusal

	mu              sync.Mutex
	openConns       []net.Conn // the oldest first
	exemptFromClose []net.Conn // the open connections that are receiving a profile, and must not be evicted
	maxOpen         int        // maximum length of openConns
}

// Serve serves a listener until Close. It does not block.
func Serve(listener net.Listener, options Options) *Server {
	s := &Server{
		connBudget: budget.NewConnections(options.Limit, 0), logger: options.Logger, authorize: options.Authorize,
		serveDone: make(chan struct{}), maxOpen: max(1, options.Limit-options.Limit/4),
	}
	mux := http.NewServeMux()
	registerProbe(mux, "livez", options.Live)
	registerProbe(mux, "readyz", options.Ready)
	mux.Handle("GET /metrics", s.requireRole(Metrics, metricsHandler(options.Metrics, options.Logger)))
	pprof := http.NewServeMux()
	registerProfiles(pprof)
	mux.Handle("GET /debug/pprof/", s.requireRole(Profiles, pprof))
	mux.Handle("GET /{$}", http.RedirectHandler(consolePath, http.StatusFound))
	mux.Handle("GET "+consolePath, http.StripPrefix("/console", options.Console))
	mux.Handle("GET "+consolePath+"api/", s.requireRole(Console, http.StripPrefix(consolePath+"api", options.ConsoleAPI)))
	if options.ConsoleAudit != nil {
		mux.Handle("GET "+consolePath+"api/audit", s.requireRole(Audit, options.ConsoleAudit))
	}
	if options.Ending != nil {
		mux.HandleFunc("GET /ending", func(w http.ResponseWriter, _ *http.Request) {
			options.Ending()
			w.WriteHeader(http.StatusNoContent)
		})
	}
	s.http = &http.Server{
		Handler:           rejectUnsafeRequests(s.bufferResponses(relativeRedirects(mux)), isLoopback(listener.Addr())),
		ReadHeaderTimeout: headerTimeout, ReadTimeout: headerTimeout, WriteTimeout: writeTimeout, IdleTimeout: idleTimeout,
		MaxHeaderBytes: maxHeaderBytes, ConnState: s.trackConnState,
		// Errors that clients cause are not logged.
		ErrorLog: log.New(io.Discard, "", 0),
		ConnContext: func(ctx context.Context, conn net.Conn) context.Context {
			ctx, conn.(*dualProtocolConn).cancel = context.WithCancel(ctx)
			return context.WithValue(ctx, connKey{}, conn)
		},
	}
	s.listener = newDualProtocolListener(s.connBudget.Listen(listener), options.TLS)
	go s.serve()
	return s
}

func (s *Server) serve() {
	defer close(s.serveDone)
	if err := s.http.Serve(s.listener); err != nil && !errors.Is(err, http.ErrServerClosed) {
		s.logger.Error("admin listener failed: restart the replica to have probes and metrics", "endpoint", s.listener.Addr(), "error", err)
	}
}

// Connections returns the object that counts and limits the listener's connections.
func (s *Server) Connections() *budget.Connections { return s.connBudget }

// Addr returns the address of the listener.
func (s *Server) Addr() net.Addr { return s.listener.Addr() }

// Close closes the listener, and ends the requests in flight after at most stopTimeout.
func (s *Server) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	err := s.http.Shutdown(ctx)
	if err != nil {
		err = s.http.Close()
	}
	<-s.serveDone
	return err
}

// connKey is the key of a request's connection in its context.
type connKey struct{}

func connOf(r *http.Request) *dualProtocolConn {
	return r.Context().Value(connKey{}).(*dualProtocolConn)
}

// bufferResponses buffers every response but a profile in memory, and then sends it with a deadline.
// Such responses are short and ready at once. While a response is sent, its connection may be closed in
// favour of a new one, so a client that does not read cannot keep others out.
func (s *Server) bufferResponses(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer connOf(r).MarkInUse()()
		if strings.HasPrefix(r.URL.Path, "/debug/pprof/") {
			next.ServeHTTP(w, r)
			return
		}
		answer := &bufferedResponse{header: w.Header(), status: http.StatusOK}
		next.ServeHTTP(answer, r)
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(responseTimeout)) // writeTimeout still applies if this fails
		w.WriteHeader(answer.status)
		_, _ = w.Write(answer.body.Bytes()) // the caller may be gone
	})
}

// bufferedResponse is an http.ResponseWriter that keeps the response in memory, to be sent later.
type bufferedResponse struct {
	header      http.Header
	status      int
	wroteHeader bool
	body        bytes.Buffer
}

// Header implements http.ResponseWriter.
func (a *bufferedResponse) Header() http.Header { return a.header }

// WriteHeader implements http.ResponseWriter.
func (a *bufferedResponse) WriteHeader(status int) {
	if !a.wroteHeader {
		a.wroteHeader, a.status = true, status
	}
}

// Write implements http.ResponseWriter.
func (a *bufferedResponse) Write(p []byte) (int, error) {
	a.wroteHeader = true
	return a.body.Write(p)
}

// trackConnState tracks the open connections. When there are too many, it closes the oldest connection
// of the host that has the most, even if that connection is waiting for a request, a login, a semaphore
// or a slow client. So no host can keep out the health probes of another.
func (s *Server) trackConnState(conn net.Conn, state http.ConnState) {
	s.mu.Lock()
	var excess net.Conn
	switch state {
	case http.StateNew:
		if s.openConns = append(s.openConns, conn); len(s.openConns) > s.maxOpen {
			excess = s.connToEvict()
			s.openConns = withoutConns(s.openConns, excess)
		}
	case http.StateClosed, http.StateHijacked:
		s.openConns = withoutConns(s.openConns, conn)
	}
	s.mu.Unlock()
	if excess != nil {
		_ = excess.Close()
	}
}

// connToEvict returns the oldest connection of the host that has the most connections. It ignores those
// in s.exemptFromClose. s.mu is held.
func (s *Server) connToEvict() net.Conn {
	candidates, count := withoutConns(slices.Clone(s.openConns), s.exemptFromClose...), map[string]int{}
	for _, conn := range candidates {
		count[hostOf(conn)]++
	}
	return slices.MaxFunc(candidates, func(a, b net.Conn) int { return count[hostOf(a)] - count[hostOf(b)] })
}

// hostOf returns the host of the other end, "" on a Unix socket.
func hostOf(conn net.Conn) string {
	host, _, _ := net.SplitHostPort(conn.RemoteAddr().String()) // "" if the address has no host part
	return host
}

// exemptFromEviction keeps conn from being closed in favour of new connections, until release is called.
func (s *Server) exemptFromEviction(conn net.Conn) (release func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.exemptFromClose = append(s.exemptFromClose, conn)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.exemptFromClose = withoutConns(s.exemptFromClose, conn)
	}
}

func withoutConns(all []net.Conn, some ...net.Conn) []net.Conn {
	return slices.DeleteFunc(all, func(conn net.Conn) bool { return slices.Contains(some, conn) })
}
