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
	// Optional checks count only for a request that names them.
	Optional bool
}

// maxExcluded bounds how many names a request may exclude.
const maxExcluded = 64

// report answers with the results of checks as Kubernetes' API server does: "ok", or
// all of them by name if one fails or the caller asks. Unlike there the status of a
// failure is 503, the reason is named, and a name that cannot be excluded is always
// answered.
func report(w http.ResponseWriter, r *http.Request, probe string, checks []Check) {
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

// oneLine keeps a reason from looking like the line of another check.
func oneLine(text string) string {
	return strings.Join(strings.Fields(text), " ")
}

// probe serves all checks under a path, and each under its name below.
func probe(mux *http.ServeMux, name string, checks func() []Check) {
	mux.HandleFunc("GET /"+name, func(w http.ResponseWriter, r *http.Request) {
		included := r.URL.Query()["include"]
		report(w, r, name, slices.DeleteFunc(slices.Clone(checks()), func(c Check) bool { return c.Optional && !slices.Contains(included, c.Name) }))
	})
	mux.HandleFunc("GET /"+name+"/{check}", func(w http.ResponseWriter, r *http.Request) {
		for _, check := range checks() {
			if check.Name == r.PathValue("check") {
				report(w, r, check.Name, []Check{check})
				return
			}
		}
		http.NotFound(w, r)
	})
}
