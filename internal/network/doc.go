// Package network groups the packages that open, accept and bound connections:
//
//   - listener opens a replica's ports, and dial connects commands and sidecars to them.
//   - budget limits the descriptors, connections and memory that clients take.
//   - admin serves probes, metrics and profiles over HTTP.
//   - parts splits long messages between replicas, and frames scans HTTP/2 frames.
package network
