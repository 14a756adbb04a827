package admin

import (
	"net/http"
	"strings"
)

// relativeRedirects makes every redirect relative, also those of the library. A proxy may
// publish the listener below a prefix, which an absolute path would leave.
func relativeRedirects(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		next.ServeHTTP(relativeWriter{w, max(0, strings.Count(r.URL.EscapedPath(), "/")-1)}, r)
	})
}

type relativeWriter struct {
	http.ResponseWriter
	depth int // folders between the root and what was asked for
}

// WriteHeader implements http.ResponseWriter.
func (w relativeWriter) WriteHeader(status int) {
	if to := w.Header().Get("Location"); strings.HasPrefix(to, "/") {
		w.Header().Set("Location", "./"+strings.Repeat("../", w.depth)+to[1:])
	}
	w.ResponseWriter.WriteHeader(status)
}

// Unwrap is for http.ResponseController.
func (w relativeWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
