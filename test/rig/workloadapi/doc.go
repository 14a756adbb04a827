// Package workloadapi is a SPIRE agent for tests: the Workload API on a Unix socket, with
// trust domains that a test makes and changes. Tests with SPIRE itself are in test/spire.
package workloadapi
