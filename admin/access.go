package admin

import (
	"net"
	"net/http"
	"net/netip"
	"path"

	"github.com/slim-cp/slim-cp/internal/sameorigin"
)

// Resource is what a caller needs a role for. Probes and the files of the console need none.
type Resource string

// The resources, as denials name them.
const (
	Metrics  Resource = "metrics"
	Console  Resource = "console"
	Audit    Resource = "audit"
	Profiles Resource = "pprof"
)

// Refusal is the answer to a caller who may not have a resource.
type Refusal struct {
	Status int
	Text   string
	Scheme string // of the credentials that would do, with status 401
}

// authorized serves a resource to those who may have it.
func (s *Server) authorized(resource Resource, next http.Handler) http.Handler {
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
		if resource == Profiles { // one at a time, and only for admins
			defer s.spare(conn)()
		}
		next.ServeHTTP(w, r)
	})
}

// isLoopback reports whether an address is a loopback IP address with a port.
func isLoopback(address net.Addr) bool {
	parsed, err := netip.ParseAddrPort(address.String())
	return err == nil && parsed.Addr().Unmap().IsLoopback()
}

// guard refuses what browsers send for the pages of others. loopback: the listener is
// on a loopback address, so every honest request names one.
func guard(next http.Handler, loopback bool) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.TLS = connOf(r).tlsState()
		switch {
		case loopback && r.TLS == nil && !sameorigin.NamesLoopback(r.Host):
			http.Error(w, "the Host header must name a loopback address or localhost", http.StatusForbidden)
		case sameorigin.FromOtherSite(r.Header) && !isConsoleFile(r.URL.Path):
			http.Error(w, "requests of other sites are refused", http.StatusForbidden)
		case r.Method != http.MethodGet && r.Method != http.MethodHead:
			w.Header().Set("Allow", "GET, HEAD")
			http.Error(w, "only GET and HEAD are served", http.StatusMethodNotAllowed)
		default:
			next.ServeHTTP(w, r)
		}
	})
}

// isConsoleFile reports whether a path is that of the console's page or one of its files.
// They hold no data, and other sites may link to them.
func isConsoleFile(name string) bool {
	folder, _ := path.Split(name)
	return folder == consolePath || name == "/" || name+"/" == consolePath
}
