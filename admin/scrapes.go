package admin

import (
	"log"
	"net/http"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

const (
	// gatherInterval is how often the metrics are gathered at most: scrapes in between
	// get the same ones.
	gatherInterval = 250 * time.Millisecond
	// scrapeTimeout bounds the making of an answer, and turnTimeout how long a scrape
	// waits for those before it.
	scrapeTimeout = 8 * time.Second
	turnTimeout   = 5 * time.Second
	// maxStuckScrapes bounds those that a collector holds up for longer.
	maxStuckScrapes = 4
)

// scrapes serves the metrics. However many ask, one answer is made at a time, each in
// its turn.
func scrapes(metrics prometheus.Gatherer, logger hclog.Logger) http.Handler {
	next := promhttp.HandlerFor(prometheus.GathererFunc(shared(metrics.Gather)), promhttp.HandlerOpts{
		ErrorLog: log.New(lineLogger{logger}, "", 0), ErrorHandling: promhttp.ContinueOnError,
		MaxRequestsInFlight: maxStuckScrapes, Timeout: scrapeTimeout,
	})
	turn := make(chan struct{}, 1) // who waits to send is served in order
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case turn <- struct{}{}:
			defer func() { <-turn }()
			next.ServeHTTP(w, r)
		case <-time.After(turnTimeout):
			http.Error(w, "other scrapes take too long", http.StatusServiceUnavailable)
		case <-r.Context().Done():
		}
	})
}

// shared gathers once for all who ask within a gatherInterval. Nobody changes what it
// returns.
func shared[T any](gather func() (T, error)) func() (T, error) {
	var (
		mu   sync.Mutex
		at   time.Time
		last T
		err  error
	)
	return func() (T, error) {
		mu.Lock()
		defer mu.Unlock()
		if at.IsZero() || time.Since(at) >= gatherInterval {
			last, err = gather()
			at = time.Now()
		}
		return last, err
	}
}

// lineLogger is where the library says that a metric cannot be collected.
type lineLogger struct{ logger hclog.Logger }

func (l lineLogger) Write(line []byte) (int, error) {
	l.logger.Warn("a metric cannot be collected", "problem", string(line))
	return len(line), nil
}
