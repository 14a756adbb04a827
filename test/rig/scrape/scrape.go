package scrape

import (
	"crypto/tls"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// Scrape is what was read: values by series, as in slimcp_state_links{status="applied"}.
type Scrape struct {
	Text   string
	Series map[string]float64
}

// Collect scrapes collectors.
func Collect(tb testing.TB, collectors ...prometheus.Collector) Scrape {
	tb.Helper()
	registry := prometheus.NewRegistry()
	for _, collector := range collectors {
		if err := registry.Register(collector); err != nil {
			tb.Fatal(err)
		}
	}
	recorder := httptest.NewRecorder()
	promhttp.HandlerFor(registry, promhttp.HandlerOpts{}).ServeHTTP(recorder, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	if recorder.Code != http.StatusOK {
		tb.Fatalf("%d %s", recorder.Code, recorder.Body)
	}
	return Parse(tb, recorder.Body.String())
}

// Get scrapes an admin listener (host:port); ok is false if it does not answer.
func Get(tb testing.TB, address string) (s Scrape, ok bool) {
	tb.Helper()
	return get(tb, http.DefaultClient, "http://"+address)
}

// GetTLS is Get over HTTPS.
func GetTLS(tb testing.TB, address string, settings *tls.Config) (s Scrape, ok bool) {
	tb.Helper()
	settings = settings.Clone()
	settings.NextProtos = nil // those of a gRPC client would not do
	return get(tb, &http.Client{Transport: &http.Transport{TLSClientConfig: settings, DisableKeepAlives: true}}, "https://"+address)
}

func get(tb testing.TB, client *http.Client, base string) (s Scrape, ok bool) {
	tb.Helper()
	response, err := client.Get(base + "/metrics")
	if err != nil {
		return Scrape{}, false
	}
	defer func() { _ = response.Body.Close() }()
	text, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		return Scrape{}, false
	}
	return Parse(tb, string(text)), true
}

var sample = regexp.MustCompile(`^([a-zA-Z_][a-zA-Z0-9_]*(?:\{.*\})?) (\S+)$`)

// Parse reads the text format of Prometheus.
func Parse(tb testing.TB, text string) Scrape {
	tb.Helper()
	s := Scrape{Text: text, Series: map[string]float64{}}
	for line := range strings.Lines(text) {
		line = strings.TrimSuffix(line, "\n")
		if strings.HasPrefix(line, "#") {
			continue
		}
		m := sample.FindStringSubmatch(line)
		if m == nil {
			tb.Fatalf("line %q", line)
		}
		value, err := strconv.ParseFloat(m[2], 64)
		if err != nil {
			tb.Fatal(err)
		}
		s.Series[m[1]] = value
	}
	return s
}

// Has reports whether a metric has a series. The name is without labels.
func (s Scrape) Has(name string) bool {
	return strings.Contains(s.Text, "# TYPE "+name+" ")
}

// WantRise checks that a fault between two scrapes raised a series. Each metric of an alert
// rule needs a call of WantRise or WantFall: a test in deploy/monitoring looks for it.
func WantRise(tb testing.TB, series string, before, after Scrape) {
	tb.Helper()
	if from, to := before.value(tb, series), after.value(tb, series); to <= from {
		tb.Errorf("%s went from %v to %v, want a rise", series, from, to)
	}
}

// WantFall is the opposite of WantRise.
func WantFall(tb testing.TB, series string, before, after Scrape) {
	tb.Helper()
	if from, to := before.value(tb, series), after.value(tb, series); to >= from {
		tb.Errorf("%s went from %v to %v, want a fall", series, from, to)
	}
}

// value does not take an absent series for zero, because Prometheus does not.
func (s Scrape) value(tb testing.TB, series string) float64 {
	tb.Helper()
	value, ok := s.Series[series]
	if !ok || math.IsNaN(value) {
		tb.Fatalf("%s has no value", series)
	}
	return value
}
