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
	// maxProfile bounds how long a profile or a trace may be recorded.
	maxProfile = 60 * time.Second
	// pauseShare is the ratio of the pause behind a profile that is made at once to the
	// time that it took: whoever asks for one after the other may not use up the
	// processors, or run the collector all the time. Its caller may be slow, so no pause
	// is longer than maxPause.
	pauseShare = 10
	maxPause   = 5 * time.Second
	// maxStacks is how many goroutines there may be for a dump of all their stacks, for
	// which the process stands still: at 100 MB/s and 1 KB of text each, a fifth of a
	// second.
	maxStacks = 20_000
)

// profiles serves what the runtime knows of the process, one request at a time: a
// profile costs, and a trace much.
func profiles(mux *http.ServeMux) {
	turn := make(chan struct{}, 1)
	var next time.Time // guarded by turn: when a profile may be made at once
	serve := func(path string, handle http.HandlerFunc) {
		mux.HandleFunc("GET "+path, func(w http.ResponseWriter, r *http.Request) {
			if text := r.URL.Query().Get("seconds"); text != "" {
				seconds, err := strconv.ParseFloat(text, 64)
				if err != nil || !(seconds > 0 && seconds <= maxProfile.Seconds()) {
					http.Error(w, fmt.Sprintf("seconds: accepted are numbers above 0, at most %v", maxProfile.Seconds()), http.StatusBadRequest)
					return
				}
			}
			select {
			case turn <- struct{}{}:
				defer func() { <-turn }()
			default:
				http.Error(w, "another profile is being recorded", http.StatusServiceUnavailable)
				return
			}
			if wait := time.Until(next); wait > 0 {
				w.Header().Set("Retry-After", strconv.Itoa(int(wait/time.Second)+1))
				http.Error(w, fmt.Sprintf("the last profile was made just now: ask again in %s", wait.Round(time.Millisecond)), http.StatusServiceUnavailable)
				return
			}
			if stacks := runtime.NumGoroutine(); stopsProcess(r) && stacks > maxStacks {
				http.Error(w, fmt.Sprintf("the process would stand still while the stacks of %d goroutines are written, at most %d are accepted: use debug=1",
					stacks, maxStacks), http.StatusBadRequest)
				return
			}
			begun := time.Now()
			handle(w, r)
			if r.URL.Query().Get("seconds") == "" && path == "/debug/pprof/" {
				next = time.Now().Add(min(maxPause, pauseShare*time.Since(begun)))
			}
		})
	}
	serve("/debug/pprof/", pprof.Index)
	serve("/debug/pprof/cmdline", pprof.Cmdline)
	serve("/debug/pprof/profile", pprof.Profile)
	serve("/debug/pprof/symbol", pprof.Symbol)
	serve("/debug/pprof/trace", pprof.Trace)
}

// stopsProcess reports whether all goroutines stand still while a profile is made.
func stopsProcess(r *http.Request) bool {
	debug, err := strconv.Atoi(r.URL.Query().Get("debug"))
	return err == nil && debug >= 2 && r.URL.Path == "/debug/pprof/goroutine"
}
