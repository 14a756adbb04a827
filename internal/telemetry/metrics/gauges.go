package metrics

import "github.com/prometheus/client_golang/prometheus"

// Gauges is a set of gauges whose values are computed together at each scrape.
type Gauges struct {
	// Find computes the gauges' values, and calls show once for each value.
	Find  func(show Show)
	descs []*prometheus.Desc
}

// Show reports a value for a gauge that Gauges.Add returned.
type Show func(gauge *prometheus.Desc, value float64, labels ...string)

// Add declares a gauge. It must be called before the Gauges are registered.
func (g *Gauges) Add(subsystem, name, help string, labels ...string) *prometheus.Desc {
	desc := prometheus.NewDesc(prometheus.BuildFQName(Namespace, subsystem, name), help, labels, nil)
	g.descs = append(g.descs, desc)
	return desc
}

// Describe implements prometheus.Collector.
func (g *Gauges) Describe(ch chan<- *prometheus.Desc) {
	for _, desc := range g.descs {
		ch <- desc
	}
}

// Collect implements prometheus.Collector.
func (g *Gauges) Collect(ch chan<- prometheus.Metric) {
	g.Find(func(gauge *prometheus.Desc, value float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(gauge, prometheus.GaugeValue, value, labels...)
	})
}
