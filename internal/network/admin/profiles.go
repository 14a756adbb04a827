package admin

import (
	"fmt"
	"net/http"
	"net/http/pprof"
	"runtime"
	"strconv"
	"time"
)

const (
	// maxProfileTime bounds how long a profile or a trace may be recorded.
	maxProfileTime = 60 * time.Second
	// pauseFactor sets the pause after an instant profile (one without a duration), as a multiple of
	// the time that the profile took. The pause keeps repeated requests from using up the processors or
	// running the garbage collector all the time. A client that reads slowly lengthens the measured
	// time, so the pause is capped at maxPause.
	pauseFactor = 10
	maxPause    = 5 * time.Second
	// maxStacks is the largest number of goroutines for which a dump of all stacks is allowed. The dump
	// stops the process: for a fifth of a second at this limit, assuming 100 MB/s and 1 KB of text per
	// stack.
	maxStacks = 20_000
)

// registerProfiles serves the pprof endpoints, one request at a time, because profiles and above all
// traces are expensive.
func registerProfiles(mux *http.ServeMux) {
	semaphore := make(chan struct{}, 1)
	var next time.Time // guarded by semaphore: the earliest time for the next profile
	serve := func(path string, handle http.HandlerFunc) {
		mux.HandleFunc("GET "+path, func(w http.ResponseWriter, r *http.Request) {
			if text := r.URL.Query().Get("seconds"); text != "" {
				seconds, err := strconv.ParseFloat(text, 64)
				if err != nil || !(seconds > 0 && seconds <= maxProfileTime.Seconds()) {
					http.Error(w, fmt.Sprintf("seconds: accepted are numbers above 0, at most %v", maxProfileTime.Seconds()), http.StatusBadRequest)
					return
				}
			}
			select {
			case semaphore <- struct{}{}:
				defer func() { <-semaphore }()
			default:
				http.Error(w, "another profile is being recorded", http.StatusServiceUnavailable)
				return
			}
			if wait := time.Until(next); wait > 0 {
				w.Header().Set("Retry-After", strconv.Itoa(int(wait/time.Second)+1))
				http.Error(w, fmt.Sprintf("the last profile was made just now: ask again in %s", wait.Round(time.Millisecond)), http.StatusServiceUnavailable)
				return
			}
			if stacks := runtime.NumGoroutine(); isFullStackDump(r) && stacks > maxStacks {
				http.Error(w, fmt.Sprintf("the process would stand still while the stacks of %d goroutines are written, at most %d are accepted: use debug=1",
					stacks, maxStacks), http.StatusBadRequest)
				return
			}
			begun := time.Now()
			handle(w, r)
			if r.URL.Query().Get("seconds") == "" && path == "/debug/pprof/" {
				next = time.Now().Add(min(maxPause, pauseFactor*time.Since(begun)))
			}
		})
	}
	serve("/debug/pprof/", pprof.Index)
	serve("/debug/pprof/cmdline", pprof.Cmdline)
	serve("/debug/pprof/profile", pprof.Profile)
	serve("/debug/pprof/symbol", pprof.Symbol)
	serve("/debug/pprof/trace", pprof.Trace)
}

// isFullStackDump reports whether r requests a full goroutine dump, which stops all goroutines while it is made.
func isFullStackDump(r *http.Request) bool {
	debug, err := strconv.Atoi(r.URL.Query().Get("debug"))
	return err == nil && debug >= 2 && r.URL.Path == "/debug/pprof/goroutine"
}
