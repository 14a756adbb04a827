package console

import (
	"embed"
	"io/fs"
	"net/http"
)

//go:embed web
var web embed.FS

// contentSecurityPolicy lets the page use its own files only. Nodes choose the names that the page
// shows, so the policy also makes the browser refuse to turn any string into markup.
const contentSecurityPolicy = "default-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'"

// Files serves the console's page and its static files. They contain no data of the fleet.
func Files() http.Handler {
	folder, _ := fs.Sub(web, "web") // the name is valid
	files := http.FileServerFS(folder)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Del("Range") // thousands of ranges would multiply the answer
		w.Header().Set("Content-Security-Policy", contentSecurityPolicy)
		w.Header().Set("X-Content-Type-Options", "nosniff")
		w.Header().Set("Cache-Control", "no-cache")
		files.ServeHTTP(w, r)
	})
}
