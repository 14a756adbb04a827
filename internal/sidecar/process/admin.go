package process

import (
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"os"
	"path/filepath"

	"github.com/slim-cp/slim-cp/admin"
	"github.com/slim-cp/slim-cp/internal/sidecar"
	"github.com/slim-cp/slim-cp/metrics"
)

const (
	// maxAdminConnections is plenty for a kubelet and some Prometheus servers.
	maxAdminConnections = 32
	// subsystem begins the names of the sidecar's metrics.
	subsystem = "sidecar"
	// servedFile says that the cluster has served a node of this directory. A pod's directory lasts as long as the pod.
	servedFile = "served"
)

// serveAdmin serves probes that depend on the cluster only for a caller who includes the check "served".
// Kubernetes would take an unready pod away from its peers, and it starts the node only when the sidecar has started.
func serveAdmin(listener net.Listener, s *sidecar.Sidecar, options Options) *admin.Server {
	registry := metrics.NewRegistry(options.Version)
	registry.MustRegister(
		metrics.Gauge(subsystem, "node_connected", "1 if the node has a stream to the sidecar.", nil, func() int { return metrics.Flag(s.Status().NodeConnected) }),
		metrics.Gauge(subsystem, "attached", "1 if a replica serves the node.", nil, func() int { return metrics.Flag(s.Status().Attached) }),
		metrics.Gauge(subsystem, "alone_seconds", "For how long no replica has served the node.", nil, func() float64 { return s.Status().Alone.Seconds() }),
		metrics.Gauge(subsystem, "hold_seconds", "How long the sidecar may be cut off; 0 if there is no limit.", nil, func() float64 { return s.Status().Hold.Seconds() }),
		metrics.Counter(subsystem, "attachments_total", "Streams on which a replica has served the node.", nil, func() uint64 { return s.Status().Attachments }),
		metrics.Counter(subsystem, "failures_total", "Streams to replicas that have failed or ended.", nil, func() uint64 { return s.Status().Failures }),
		metrics.Counter(subsystem, "releases_total", "Times that the sidecar has taken the node's links away.", nil, func() uint64 { return s.Status().Releases }),
	)
	if options.LinkSettings.Listen != "" {
		registry.MustRegister(linkMetrics(options.Links.Status)...)
	}
	listening := func() []admin.Check { return []admin.Check{{Name: "listening"}} }
	served := servedCheck{path: filepath.Join(options.Dir, servedFile), status: s.Status}
	ready := func() []admin.Check { return append(listening(), served.check()) }
	return admin.Serve(listener, admin.Options{
		Live: listening, Ready: ready, Ending: s.ExpectEnd, Metrics: registry, Logger: options.Logger, Limit: maxAdminConnections,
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

// servedCheck keeps a new pod unready until the cluster has served its node, so that a rollout of pods which
// the cluster refuses stalls. Neither an outage nor a restart of the sidecar takes that back.
type servedCheck struct {
	path   string
	status func() sidecar.Status
}

func (c servedCheck) check() admin.Check {
	check := admin.Check{Name: "served", Optional: true}
	switch _, err := os.Stat(c.path); {
	case err == nil:
	case c.status().Attachments > 0:
		_ = os.WriteFile(c.path, nil, 0o600) // The next probe tries again, and until a restart the count is enough.
	default:
		check.Problem = "the cluster has not served the node yet: the sidecar's log says why"
	}
	return check
}
