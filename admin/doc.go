// Package admin owns the HTTP listener for those who watch a replica. It changes nothing.
//
//	/livez, /readyz    checks by name, in the form of Kubernetes' API server
//	/livez/NAME        one check
//	/metrics           the metrics, for Prometheus
//	/console/          the console
//	/debug/pprof/      profiles
//
// Everybody may read the probes; Options.Authorize decides about the rest. The port serves
// both HTTP and HTTPS.
//
// On a loopback address it answers only plaintext requests that name such an address: a
// page in a browser on this host may not read it by having its own name resolved to
// 127.0.0.1. Requests that a browser makes for another site are refused on every address.
//
// Connections, headers, times, and what metrics and profiles cost are bounded. When there
// are too many connections, a new one takes the place of one that waits.
package admin
