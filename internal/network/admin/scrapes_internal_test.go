package admin

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
)

// What is gathered serves all who ask within a moment, an error too, and nobody later.
func TestGatheredMetricsAreFresh(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gathered := 0
		get := cacheGather(func() (int, error) {
			gathered++
			return gathered, errors.New("some are missing")
		})
		for i, wait := range []time.Duration{0, gatherInterval - 1, 1, gatherInterval - 1, 1, time.Hour} {
			<-time.After(wait)
			if got, err := get(); got != []int{1, 1, 2, 2, 3, 4}[i] || err == nil {
				t.Errorf("call %d gets those of gathering %d, %v", i, got, err)
			}
		}
	})
}

// blocked metrics take until they are released.
type blocked struct{ release chan struct{} }

func (blocked) Describe(ch chan<- *prometheus.Desc) {
	ch <- prometheus.NewDesc("blocked", "", nil, nil)
}

func (b blocked) Collect(chan<- prometheus.Metric) { <-b.release }

// While the metrics are stuck each scrape ends in its time: the one that gathers, and
// those that wait for their turn. Later ones are served again.
func TestScrapesEndInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		registry := prometheus.NewRegistry()
		registry.MustRegister(blocked{release})
		handler := metricsHandler(registry, hclog.NewNullLogger())
		scrape := func(want int, after time.Duration) {
			begun, answer := time.Now(), httptest.NewRecorder()
			handler.ServeHTTP(answer, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", nil))
			if took := time.Since(begun); answer.Code != want || took != after {
				t.Errorf("%d after %s, want %d after %s", answer.Code, took, want, after)
			}
		}
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			scrape(http.StatusServiceUnavailable, scrapeTimeout)
		}()
		synctest.Wait()
		scrape(http.StatusServiceUnavailable, scrapeQueueTimeout)
		<-ended
		close(release)
		synctest.Wait()
		scrape(http.StatusOK, 0)
	})
}
