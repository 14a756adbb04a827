// Package process runs a sidecar as a program: its settings, its listener, the certificates that it
// shares with its node, its probes and its metrics.
package process
