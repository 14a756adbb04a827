//go:build deploy

package deploy_test

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/observer"
	"github.com/slim-cp/slim-cp/test/rig/process"
	"github.com/slim-cp/slim-cp/test/rig/scrape"
)

// proxied are three replicas, a proxy of deploy/proxy, and a fleet that connects through it.
type proxied struct {
	replicas []*process.Replica
	fleet    fleet
}

func startProxied(t *testing.T, example string) proxied {
	t.Helper()
	return startProxiedWith(t, example, 3)
}

// startProxiedWith makes a cluster of so many replicas. The others run, and refuse nodes.
func startProxiedWith(t *testing.T, example string, size int) proxied {
	t.Helper()
	ca := authority.New(t)
	ca.Issue(t, "proxy")
	port := process.FreePort(t)
	address := process.Loopback(port)
	// Only addresses and paths differ from the example.
	changes := []string{
		"/etc/nginx/modules-enabled", "/etc/nginx/modules-enabled",
		"/etc/nginx", ca.Path(""), "/etc/envoy", ca.Path(""),
		"bind :50052", "bind " + address, "listen 50052", "listen " + address,
		"0.0.0.0, port_value: 50052", fmt.Sprint("127.0.0.1, port_value: ", port),
	}
	var members []process.Member
	for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
		host, port, admin := name+".example.org", process.FreePort(t), process.FreePort(t)
		members = append(members, process.Member{
			Name: name, YAML: fullMesh, Southbound: process.Loopback(port), Admin: process.Loopback(admin),
			SouthboundTLS: "{source: " + ca.Issue(t, name, host, "slim-cp.example.org") + "}",
		})
		changes = append(changes, host+":50052 check port 50054", fmt.Sprint(process.Loopback(port), " check port ", admin),
			host+":50052", process.Loopback(port), host+", port_value: 50052", fmt.Sprint("127.0.0.1, port_value: ", port))
	}
	replicas := process.Form(t, binaries, members[:size]...)
	for _, r := range replicas {
		r.WaitStdout(t, process.StartedLine, waitTime)
	}
	for _, member := range members[size:] {
		process.StartMember(t, binaries, member)
	}
	file := write(t, t.TempDir(), example, strings.NewReplacer(changes...).Replace(read(t, root, "deploy/proxy", example)))
	switch {
	case strings.HasPrefix(example, "haproxy"):
		start(t, "haproxy", "-db", "-dW", "-f", file) // -dW: a warning is an error
	case strings.HasPrefix(example, "nginx"):
		start(t, "nginx", "-e", "stderr", "-c", file, "-g", "daemon off; master_process off; pid "+file+".pid;")
	default:
		start(t, "envoy", "--disable-hot-restart", "--log-level", "warn", "--config-path", file)
	}
	eventually(t, func() error { return dial(address) })
	return proxied{replicas, startFleet(t, address, ca.CA())}
}

// sessions counts the nodes that are connected to the replicas.
func sessions(t *testing.T, replicas ...*process.Replica) (count int) {
	t.Helper()
	for _, r := range replicas {
		metrics, _ := scrape.Get(t, r.Admin)
		count += int(metrics.Series["slimcp_southbound_sessions"])
	}
	return count
}

// wantFleetOn waits until these replicas serve all nodes.
func (p proxied) wantFleetOn(t *testing.T, replicas []*process.Replica) {
	t.Helper()
	eventually(t, func() error {
		if count := sessions(t, replicas...); count != fleetSize {
			return fmt.Errorf("%d of %d nodes are connected", count, fleetSize)
		}
		return nil
	})
	p.fleet.wantDelivery(t)
}

// wantFailover sends a signal to the first replica, which has nodes and has led from the start.
func (p proxied) wantFailover(t *testing.T, signal syscall.Signal) {
	t.Helper()
	if count := sessions(t, p.replicas[0]); count == 0 || count == fleetSize {
		t.Fatalf("the first replica has %d of %d nodes", count, fleetSize)
	}
	before := linkIDs(t, p.replicas[1])
	p.replicas[0].Signal(t, signal)
	p.wantFleetOn(t, p.replicas[1:])
	if after := linkIDs(t, p.replicas[1]); !slices.Equal(before, after) {
		t.Errorf("the links were %v, and are %v", before, after)
	}
}

// killAll ends all replicas as one: none takes the nodes of another before it dies.
func (p proxied) killAll(t *testing.T) {
	t.Helper()
	for _, r := range p.replicas {
		r.Signal(t, syscall.SIGSTOP)
	}
	for _, r := range p.replicas {
		r.Kill(t)
	}
}

// linkIDs returns those of the full mesh.
func linkIDs(t *testing.T, r *process.Replica) (ids []string) {
	t.Helper()
	api := observer.Dial(t, r.Northbound)
	observer.Eventually(t, "a full mesh", func(ctx context.Context) error {
		links, err := api.Links(ctx)
		if err != nil || len(links) != fleetSize*(fleetSize-1)/2 {
			return errors.Join(err, fmt.Errorf("%d links", len(links)))
		}
		for _, link := range links {
			ids = append(ids, link.GetLinkId())
		}
		return nil
	})
	slices.Sort(ids)
	return ids
}

func TestPassthroughLosesNoNode(t *testing.T) {
	t.Parallel()
	for _, example := range []string{"haproxy.cfg", "nginx.conf"} {
		t.Run(example, func(t *testing.T) {
			t.Parallel()
			p := startProxied(t, example)
			p.wantFailover(t, syscall.SIGKILL)

			// Nor is a node lost while there is no replica at all.
			p.killAll(t)
			for _, r := range p.replicas {
				r.Launch(t)
			}
			p.wantFleetOn(t, p.replicas)
		})
	}
}

func TestHaproxyMovesNodesOffAHungReplica(t *testing.T) {
	t.Parallel()
	startProxied(t, "haproxy.cfg").wantFailover(t, syscall.SIGSTOP)
}

// The nodes of a replica without a leader keep their streams, and with them their links.
func TestHaproxyKeepsStreamsWithoutAQuorum(t *testing.T) {
	t.Parallel()
	p := startProxied(t, "haproxy.cfg")
	survivor := p.replicas[0]
	p.replicas[1].Stop(t)
	p.replicas[2].Kill(t)
	eventually(t, func() error {
		if dial(survivor.Southbound) == nil {
			return errors.New("the survivor still takes nodes")
		}
		return nil
	})
	before := sessions(t, survivor)
	// haproxy ends the streams of a replica at most 4 s after its check has begun to fail.
	for end, tick := time.Now().Add(6*time.Second), time.Tick(200*time.Millisecond); time.Now().Before(end); <-tick {
		if count := sessions(t, survivor); count == 0 || count < before {
			t.Fatalf("the survivor had %d streams, and has %d", before, count)
		}
	}
}

// Two replicas pass the check and refuse nodes. They have the fewest connections, too.
func TestHaproxyFindsTheReplicaThatTakesNodes(t *testing.T) {
	t.Parallel()
	p := startProxiedWith(t, "haproxy.cfg", 1)
	p.wantFleetOn(t, p.replicas)
}

// What docs/variations.md says: a restart is harmless, and an outage loses nodes.
func TestProxiesThatEndTLS(t *testing.T) {
	t.Parallel()
	for program, example := range map[string]string{"nginx": "nginx-grpc.conf", "envoy": "envoy-grpc.yaml"} {
		t.Run(program, func(t *testing.T) {
			t.Parallel()
			if _, err := exec.LookPath(program); err != nil && program == "envoy" {
				must.Succeed(t, yaml.Unmarshal([]byte(read(t, root, "deploy/proxy", example)), new(any)))
				t.Skip("the file is YAML; there is no envoy to run it")
			}
			p := startProxied(t, example)
			p.wantFailover(t, syscall.SIGTERM)
			p.killAll(t)
			p.fleet.WaitFor(t, "node that gives up", waitTime, func(line process.Line) bool { return strings.Contains(line.Text, "gave up") })
		})
	}
}
