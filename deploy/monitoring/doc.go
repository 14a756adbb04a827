// Package monitoring contains the Grafana dashboard and the Prometheus alert rules. Its only code is
// the tests that compare them with the metrics of a replica.
package monitoring
