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
	// gatherInterval is the minimum time between two gatherings of the metrics. Scrapes in between get
	// the cached result.
	gatherInterval = 250 * time.Millisecond
	// scrapeTimeout bounds the time to produce a scrape's response, and scrapeQueueTimeout how long a
	// scrape waits for earlier scrapes.
	scrapeTimeout      = 8 * time.Second
	scrapeQueueTimeout = 5 * time.Second
	// maxStuckScrapes bounds how many scrapes that have timed out may still be blocked in a metrics collector.
	maxStuckScrapes = 4
)

// metricsHandler serves the metrics, one scrape at a time, in the order of arrival.
func metricsHandler(metrics prometheus.Gatherer, logger hclog.Logger) http.Handler {
	next := promhttp.HandlerFor(prometheus.GathererFunc(cacheGather(metrics.Gather)), promhttp.HandlerOpts{
		ErrorLog: log.New(collectErrorLogger{logger}, "", 0), ErrorHandling: promhttp.ContinueOnError,
		MaxRequestsInFlight: maxStuckScrapes, Timeout: scrapeTimeout,
	})
	semaphore := make(chan struct{}, 1) // blocked senders are served in FIFO order
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case semaphore <- struct{}{}:
			defer func() { <-semaphore }()
			next.ServeHTTP(w, r)
		case <-time.After(scrapeQueueTimeout):
			http.Error(w, "other scrapes take too long", http.StatusServiceUnavailable)
		case <-r.Context().Done():
		}
	})
}

// cacheGather wraps gather so that all calls within a gatherInterval share one result. Callers must not
// modify the result.
func cacheGather[T any](gather func() (T, error)) func() (T, error) {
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

// collectErrorLogger is the writer to which promhttp reports that a metric cannot be collected. It logs
// a warning.
type collectErrorLogger struct{ logger hclog.Logger }

func (l collectErrorLogger) Write(line []byte) (int, error) {
	l.logger.Warn("a metric cannot be collected", "problem", string(line))
	return len(line), nil
}
