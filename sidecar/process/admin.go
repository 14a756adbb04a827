package process

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"sync"

	"github.com/slim-cp/slim-cp/internal/network/admin"
	"github.com/slim-cp/slim-cp/internal/telemetry/metrics"
	"github.com/slim-cp/slim-cp/sidecar"
)

const (
	// maxAdminConnections bounds the connections to the port for probes and metrics. It is plenty for a
	// kubelet and some Prometheus servers.
	maxAdminConnections = 32
	// subsystem begins the names of the sidecar's metrics.
	subsystem = "sidecar"
)

// serveAdmin serves the sidecar's health probes and metrics. By default a probe depends on neither the
// cluster nor the node, since Kubernetes hides an unready pod from its peers, and starts the node only
// after the sidecar has started. A probe's caller can opt in to the checks in pod.go.
func serveAdmin(listener net.Listener, s *sidecar.Sidecar, pod podChecks, options Options) *admin.Server {
	registry := metrics.NewRegistry(options.Version)
	registry.MustRegister(
		metrics.Gauge(subsystem, "node_connected", "1 if the node has a stream to the sidecar.", nil, func() int { return metrics.Flag(s.Status().NodeConnected) }),
		metrics.Gauge(subsystem, "attached", "1 if a replica serves the node.", nil, func() int { return metrics.Flag(s.Status().Attached) }),
		metrics.Gauge(subsystem, "alone_seconds", "For how long no replica has served the node.", nil, func() float64 { return s.Status().DetachedFor.Seconds() }),
		metrics.Gauge(subsystem, "hold_seconds", "How long the sidecar may be cut off; 0 if there is no limit.", nil, func() float64 { return s.Status().HoldTime.Seconds() }),
		metrics.Counter(subsystem, "attachments_total", "Streams on which a replica has served the node.", nil, func() uint64 { return s.Status().Attachments }),
		metrics.Counter(subsystem, "failures_total", "Streams to replicas that have failed or ended.", nil, func() uint64 { return s.Status().AttachFailures }),
		metrics.Counter(subsystem, "releases_total", "Times that the sidecar has taken the node's links away.", nil, func() uint64 { return s.Status().LinkReleases }),
	)
	if options.LinkSettings.Listen != "" {
		registry.MustRegister(linkMetrics(options.LinkTrust.Status)...)
	}
	if options.RouteWait != nil {
		registry.MustRegister(routeWaitMetrics(options.RouteWait.Counts)...)
	}
	live := func() []admin.Check {
		return []admin.Check{{Name: "listening", Problem: s.WhyStuck()}, pod.pairedCheck(s.Status())}
	}
	ready := func() []admin.Check { return append(live(), pod.servedCheck(s.Status())) }
	var stepping sync.Mutex
	ending := func() {
		if pod.isRestartingNode(s.Status()) {
			// Only the node restarts, and the pod stays. Stepping aside would also erase the history that shows a sidecar crashing in a loop.
			s.ExpectNodeRestart()
			return
		}
		// Only one request at a time waits for the hub to step aside. Otherwise an unauthenticated
		// client could use up the connections that the probes need.
		if options.StepAsideOnPreStop && stepping.TryLock() {
			_, _ = s.StepAside(context.Background()) // StepAside logs the outcome, and the pod ends in any case.
			stepping.Unlock()
		}
		s.ExpectNodeEnd()
	}
	return admin.Serve(listener, admin.Options{
		Live: live, Ready: ready, Ending: ending, Metrics: registry, Logger: options.Logger, Limit: maxAdminConnections,
		Console: http.NotFoundHandler(), ConsoleAPI: http.NotFoundHandler(),
		TLS: func(*tls.ClientHelloInfo) (*tls.Config, error) { return nil, errors.ErrUnsupported },
		Authorize: func(_ *http.Request, _ net.Addr, resource admin.Resource) *admin.Refusal {
			if resource == admin.Metrics {
				return nil
			}
			return &admin.Refusal{Status: http.StatusNotFound, Text: "a sidecar serves /livez, /readyz and /metrics"}
		},
	})
}
