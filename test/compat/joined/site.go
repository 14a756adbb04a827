package joined

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/observer"
	"github.com/slim-cp/slim-cp/test/rig/process"
	"github.com/slim-cp/slim-cp/test/rig/scrape"
)

const (
	startTime = time.Minute
	// nodeID is that of every node, since a site has only one.
	nodeID = "node-1"
)

// Sites are those whose nodes can reach each other.
type Sites struct {
	Network *simulator.Network
	apps    sync.Map // It holds the streams of pings, by instance id.
}

// New returns an empty network of sites. Its dials take a moment, so that a test which polls sees
// the gap when a link is dialled again.
func New() *Sites {
	return &Sites{Network: simulator.NewNetwork(simulator.NetworkOptions{DialTime: 200 * time.Millisecond})}
}

// Site is a node that runs with its sidecar.
type Site struct {
	Node  *simulator.Node
	Admin string // The sidecar serves probes and metrics here.
	// External is where other sites dial it.
	External string
	// Dials counts the connections of the node to its sidecar. With each further one it has lost its stream.
	Dials atomic.Int64
}

// Flags returns those of "group join" that let several sites run on one machine.
func Flags(tb testing.TB, dir string) []string {
	tb.Helper()
	return []string{
		"--dir", dir, "--node-id", nodeID,
		"--listen", process.Loopback(process.FreePort(tb)), "--sidecar-listen", process.Loopback(process.FreePort(tb)),
	}
}

// Start runs the site in a directory, and returns when a replica serves its node.
func (s *Sites) Start(tb testing.TB, binaries process.Binaries, dir string) *Site {
	tb.Helper()
	file, err := os.ReadFile(filepath.Join(dir, "node.yaml"))
	must.Succeed(tb, err)
	admin := process.Loopback(process.FreePort(tb))
	return s.StartWith(tb, binaries, file, admin, "sidecar", "--config", filepath.Join(dir, "sidecar.yaml"), "--admin", admin)
}

// StartWith is Start for the text of a node's file, and a sidecar whose arguments name admin.
func (s *Sites) StartWith(tb testing.TB, binaries process.Binaries, nodeFile []byte, admin string, args ...string) *Site {
	tb.Helper()
	sidecar := process.Start(tb, process.Spec{Name: "sidecar", Path: binaries.Path("slim-cp"), Args: args})
	sidecar.WaitFor(tb, "line that says that it listens", startTime, func(line process.Line) bool {
		return strings.Contains(line.Text, "waiting for the node")
	})
	site, options := &Site{Admin: admin}, nodeOptions(tb, nodeFile)
	options.Dialer = func(ctx context.Context, address string) (net.Conn, error) {
		site.Dials.Add(1)
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}
	node, err := s.Network.NewNode(options)
	must.Succeed(tb, err)
	tb.Cleanup(node.Kill)
	must.Succeed(tb, node.Start())
	s.servePings(tb, node, options.Endpoint)
	site.Node, site.External = node, options.ExternalEndpoint
	site.WaitAttached(tb)
	return site
}

// WaitAttached waits until the sidecar says that a replica serves its node.
func (s *Site) WaitAttached(tb testing.TB) {
	tb.Helper()
	observer.Eventually(tb, "the sidecar of "+s.Node.ID()+" to be attached", func(context.Context) error {
		if scraped, _ := scrape.Get(tb, s.Admin); scraped.Series["slimcp_sidecar_attached"] != 1 {
			return errors.New("it is alone")
		}
		return nil
	})
}

// listener is one of the servers in a node's file.
type listener struct {
	Endpoint string
	Metadata struct {
		External string `yaml:"external_endpoint"`
	}
}

// nodeOptions takes the last listener, since a simulated node has only one. If that has no external
// endpoint, it adds one in the simulated network, so that any two sites can be linked.
func nodeOptions(tb testing.TB, text []byte) simulator.NodeOptions {
	tb.Helper()
	var file struct {
		Services map[string]struct {
			Group      string `yaml:"domain_name"`
			Dataplane  struct{ Servers []listener }
			Controller struct {
				Clients []struct {
					Endpoint string
					TLS      struct {
						CA     struct{ Path string } `yaml:"ca_source"`
						Source struct{ Cert, Key string }
					}
				}
			}
		}
	}
	must.Succeed(tb, yaml.Unmarshal(text, &file))
	service := file.Services["slim/0"]
	if len(service.Dataplane.Servers) == 0 || len(service.Controller.Clients) == 0 {
		tb.Fatalf("the node's file lacks a listener or a control plane:\n%s", text)
	}
	client := service.Controller.Clients[0]
	authority, err := os.ReadFile(client.TLS.CA.Path)
	must.Succeed(tb, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority)
	pair, err := tls.LoadX509KeyPair(client.TLS.Source.Cert, client.TLS.Source.Key)
	must.Succeed(tb, err)
	last := service.Dataplane.Servers[len(service.Dataplane.Servers)-1]
	return simulator.NodeOptions{
		ID: nodeID, Group: service.Group, Endpoint: last.Endpoint,
		ExternalEndpoint: cmp.Or(last.Metadata.External, ClosedEndpoint(service.Group)), TLSRequired: last.Metadata.External != "",
		Servers: []simulator.Server{{strings.TrimPrefix(client.Endpoint, "https://")}},
		TLS:     &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}, NextProtos: []string{"h2"}},
	}
}
