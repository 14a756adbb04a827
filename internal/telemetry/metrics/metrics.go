package metrics

import (
	"runtime"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
)

// Namespace is the prefix of the names of slim-cp's own metrics.
const Namespace = "slimcp"

// Number is the set of numeric types that a metric's value may have.
type Number interface {
	~int | ~int64 | ~uint64 | ~uint32 | ~float64
}

// Labels are the constant labels of a metric.
type Labels = prometheus.Labels

// NewRegistry returns a registry with the metrics of the Go runtime, of the process and
// of the build.
func NewRegistry(version string) *prometheus.Registry {
	registry := prometheus.NewRegistry()
	build := prometheus.NewGauge(prometheus.GaugeOpts{
		Namespace: Namespace, Name: "build_info", Help: "1, with the version of slim-cp and of Go.",
		ConstLabels: Labels{"version": version, "go_version": runtime.Version()},
	})
	build.Set(1)
	registry.MustRegister(
		build,
		collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
	)
	return registry
}

// Counter returns a counter that calls value at each scrape.
func Counter[N Number](subsystem, name, help string, labels Labels, value func() N) prometheus.Collector {
	return prometheus.NewCounterFunc(prometheus.CounterOpts{
		Namespace: Namespace, Subsystem: subsystem, Name: name, Help: help, ConstLabels: labels,
	}, func() float64 { return float64(value()) })
}

// Gauge returns a gauge that calls value at each scrape.
func Gauge[N Number](subsystem, name, help string, labels Labels, value func() N) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Namespace: Namespace, Subsystem: subsystem, Name: name, Help: help, ConstLabels: labels,
	}, func() float64 { return float64(value()) })
}

// NewCounterVec returns a counter with one label. The series for the given label values are exported
// from the start, at zero.
func NewCounterVec(subsystem, name, help, label string, values ...string) *prometheus.CounterVec {
	vec := prometheus.NewCounterVec(prometheus.CounterOpts{Namespace: Namespace, Subsystem: subsystem, Name: name, Help: help}, []string{label})
	for _, value := range values {
		vec.WithLabelValues(value)
	}
	return vec
}

// Flag returns 1 for true and 0 for false.
func Flag(is bool) int {
	if is {
		return 1
	}
	return 0
}
