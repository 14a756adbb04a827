package admin

import (
	"net/http"
	"strings"
)

// relativeRedirects makes every redirect relative, including those of net/http. A proxy may publish the
// listener below a prefix, which an absolute path would leave.
func relativeRedirects(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		next.ServeHTTP(relativeRedirectWriter{w, max(0, strings.Count(r.URL.EscapedPath(), "/")-1)}, r)
	})
}

type relativeRedirectWriter struct {
	http.ResponseWriter
	depth int // number of folders between the root and the requested path
}

// WriteHeader implements http.ResponseWriter.
func (w relativeRedirectWriter) WriteHeader(status int) {
	if to := w.Header().Get("Location"); strings.HasPrefix(to, "/") {
		w.Header().Set("Location", "./"+strings.Repeat("../", w.depth)+to[1:])
	}
	w.ResponseWriter.WriteHeader(status)
}

// Unwrap returns the underlying writer, for http.ResponseController.
func (w relativeRedirectWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
