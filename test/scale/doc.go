// Package scale measures what large fleets cost the replicas, which run as processes of
// their own. "make bench NAME=scale" runs it; with -before it measures other binaries in the
// same run, and prints the ratios. "make bench NAME=soak" looks for leaks, and "make bench NAME=links"
// measures a hub's sidecar between real nodes. "make bench NAME=outboxes" measures its memory while sites
// are stalled.
package scale
