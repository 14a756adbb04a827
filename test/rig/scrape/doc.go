// Package scrape reads metrics in tests, as Prometheus would.
package scrape
