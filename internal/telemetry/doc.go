// Package telemetry groups the packages through which a process reports on itself: logging, metrics,
// tracing, progress for the loops that must not hang, and systemd for the state of a service.
package telemetry
