// Package admin serves a replica's read-only HTTP endpoints:
//
//	/livez, /readyz    checks by name, in the form of Kubernetes' API server
//	/livez/NAME        one check
//	/metrics           the metrics, for Prometheus
//	/console/          the console
//	/debug/pprof/      profiles
//
// Everybody may read the probes and the console's static files, and call /ending (see Options.Ending);
// Options.Authorize decides about the rest. The port serves both HTTP and HTTPS.
//
// On a loopback address a plaintext request must name such an address in its Host header. That stops
// DNS rebinding, in which a web page in a browser on this host has its own name resolved to 127.0.0.1.
// Requests that a browser makes for another website are refused on every address.
//
// The number of connections, the size of headers, the duration of requests and the cost of metrics and
// profiles are bounded. When there are too many connections, a waiting connection is closed in favour
// of the new one.
package admin
