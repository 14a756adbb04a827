package admin

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
)

// Check is the result of one check of a replica.
type Check struct {
	Name string
	// Problem says why the check fails, "" if it does not.
	Problem string
	// Optional is true if the check runs only when the request names it, in its path or with ?include=.
	Optional bool
}

// maxExcluded bounds how many checks a request may skip with ?exclude=.
const maxExcluded = 64

// writeCheckResults responds as the health endpoints of Kubernetes' API server do: with "ok", or with
// each check by name if one fails or the request is verbose. Unlike in Kubernetes, a failure has status
// 503 and includes its reason, and an excluded name that matches no check is always reported.
func writeCheckResults(w http.ResponseWriter, r *http.Request, probe string, checks []Check) {
	query := r.URL.Query()
	excluded := query["exclude"]
	if len(excluded) > maxExcluded {
		http.Error(w, fmt.Sprintf("too many names are excluded: at most %d are accepted", maxExcluded), http.StatusBadRequest)
		return
	}
	var text strings.Builder
	failed := false
	for _, check := range checks {
		switch {
		case slices.Contains(excluded, check.Name):
			fmt.Fprintf(&text, "[+]%s excluded: ok\n", check.Name)
		case check.Problem != "":
			failed = true
			fmt.Fprintf(&text, "[-]%s failed: %s\n", check.Name, oneLine(check.Problem))
		default:
			fmt.Fprintf(&text, "[+]%s ok\n", check.Name)
		}
	}
	unknown := slices.DeleteFunc(slices.Clone(excluded), func(name string) bool {
		return slices.ContainsFunc(checks, func(c Check) bool { return c.Name == name })
	})
	if len(unknown) > 0 {
		for i, name := range unknown {
			unknown[i] = fmt.Sprintf("%.64q", name)
		}
		fmt.Fprintf(&text, "warn: some health checks cannot be excluded: no matches for %s\n", strings.Join(unknown, ", "))
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Cache-Control", "no-store")
	switch {
	case failed:
		w.WriteHeader(http.StatusServiceUnavailable)
		fmt.Fprintf(w, "%s%s check failed\n", text.String(), probe)
	case query.Has("verbose") || len(unknown) > 0:
		fmt.Fprintf(w, "%s%s check passed\n", text.String(), probe)
	default:
		fmt.Fprint(w, "ok")
	}
}

// oneLine joins the lines of a failure's reason, so that none of them looks like the result of another check.
func oneLine(text string) string {
	return strings.Join(strings.Fields(text), " ")
}

// registerProbe serves all checks at /NAME, and each single check at /NAME/CHECK.
func registerProbe(mux *http.ServeMux, name string, checks func() []Check) {
	mux.HandleFunc("GET /"+name, func(w http.ResponseWriter, r *http.Request) {
		included := r.URL.Query()["include"]
		writeCheckResults(w, r, name, slices.DeleteFunc(slices.Clone(checks()), func(c Check) bool { return c.Optional && !slices.Contains(included, c.Name) }))
	})
	mux.HandleFunc("GET /"+name+"/{check}", func(w http.ResponseWriter, r *http.Request) {
		for _, check := range checks() {
			if check.Name == r.PathValue("check") {
				writeCheckResults(w, r, check.Name, []Check{check})
				return
			}
		}
		http.NotFound(w, r)
	})
}
