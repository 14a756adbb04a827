package admin

import (
	"net"
	"net/http"
	"net/netip"
	"path"
)

// Resource is a part of the admin API that a caller needs a role to read. Probes and the console's
// static files need no role.
type Resource string

// The resources that need a role. Their values appear in the text of an access denial.
const (
	Metrics  Resource = "metrics"
	Console  Resource = "console"
	Audit    Resource = "audit"
	Profiles Resource = "pprof"
)

// Refusal is the HTTP response to a caller who may not read a resource.
type Refusal struct {
	Status int
	Text   string
	Scheme string // with status 401: the authentication scheme for the WWW-Authenticate header
}

// requireRole wraps next so that it serves only callers who are authorized for resource.
func (s *Server) requireRole(resource Resource, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		conn := connOf(r)
		refusal := s.authorize(r, conn.RemoteAddr(), resource)
		if refusal != nil {
			if refusal.Scheme != "" {
				w.Header().Set("WWW-Authenticate", refusal.Scheme+` realm="slim-cp"`)
			}
			http.Error(w, refusal.Text, refusal.Status)
			return
		}
		if resource == Profiles { // a profile is never closed in favour of a new connection: only admins get profiles, and one at a time
			defer s.exemptFromEviction(conn)()
		}
		next.ServeHTTP(w, r)
	})
}

// isLoopback reports whether an address is a loopback IP address with a port.
func isLoopback(address net.Addr) bool {
	parsed, err := netip.ParseAddrPort(address.String())
	return err == nil && parsed.Addr().Unmap().IsLoopback()
}

// rejectUnsafeRequests refuses cross-site requests of browsers, and all methods but GET and HEAD. If
// loopback is true, the listener is on a loopback address, and the Host header of a plaintext request
// must name such an address too.
func rejectUnsafeRequests(next http.Handler, loopback bool) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.TLS = connOf(r).tlsState()
		switch {
		case loopback && r.TLS == nil && !IsLoopbackHost(r.Host):
			http.Error(w, "the Host header must name a loopback address or localhost", http.StatusForbidden)
		case FromOtherSite(r.Header) && !isConsoleFile(r.URL.Path):
			http.Error(w, "requests of other sites are refused", http.StatusForbidden)
		case r.Method != http.MethodGet && r.Method != http.MethodHead:
			w.Header().Set("Allow", "GET, HEAD")
			http.Error(w, "only GET and HEAD are served", http.StatusMethodNotAllowed)
		default:
			next.ServeHTTP(w, r)
		}
	})
}

// isConsoleFile reports whether a URL path leads to the console's page or one of its static files.
// These files contain no data, so other websites may link to them.
func isConsoleFile(name string) bool {
	folder, _ := path.Split(name)
	return folder == consolePath || name == "/" || name+"/" == consolePath
}
