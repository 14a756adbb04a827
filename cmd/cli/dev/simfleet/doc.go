// Package simfleet is the fleet of "slim-cp dev": simulated nodes, each behind a real sidecar in the
// same process. The messages of a ping follow the nodes' tables, and cross no network.
package simfleet
