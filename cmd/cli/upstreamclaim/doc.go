// Package upstreamclaim has the hidden command by which the chart slim-cp protects the volume claim with
// upstream's database under Argo CD.
//
// Helm lets the chart look that claim up, and refuse an upgrade that would delete it. Argo CD renders a
// chart without the cluster, and prunes what the new chart lacks. So the chart runs this command in a
// hook before each sync, which a failed hook stops.
package upstreamclaim
