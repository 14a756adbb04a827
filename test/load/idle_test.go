//go:build e2e

package load_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"net"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

var idleTime = flag.Duration("idle.time", time.Minute, "how long BenchmarkIdle measures")

// idleSystem is three idle members of slim-cp or etcd.
type idleSystem struct {
	name      string
	processes []*process.Process
	// addresses are where the members listen for each other.
	addresses []string
}

// idleCost is what a system has used so far.
type idleCost struct{ seconds, bytes float64 }

// BenchmarkIdle runs three idle replicas beside three idle members of etcd, both with mTLS between them.
// The replicas have five simulated sites with 100 names, and etcd has no client. It reports the share of a
// core and the bytes of all IP packets between the members, and their ratios to etcd's. With "-before DIR"
// older binaries run beside them. It needs root, nft, and a network namespace of its own: "make bench NAME=idle".
func BenchmarkIdle(b *testing.B) {
	if interfaces, err := net.Interfaces(); err != nil || len(interfaces) != 1 {
		b.Fatalf("the counters of packets need a network namespace with only loopback: %v, %v", interfaces, err)
	}
	binaries, err := process.Build()
	if err != nil {
		b.Fatal(err)
	}
	ca := authority.New(b)
	systems := []idleSystem{idleEtcd(b, ca), idleReplicas(b, "now", binaries, ca)}
	if *olderBinaries != "" {
		systems = append(systems, idleReplicas(b, "before", process.Binaries(*olderBinaries), ca))
	}
	countPackets(b, systems)
	<-time.After(15 * time.Second) // The work of the start is over by then.
	for b.Loop() {
		before, began := costs(b, systems), time.Now()
		<-time.After(*idleTime)
		after, seconds := costs(b, systems), time.Since(began).Seconds()
		var ofEtcd idleCost
		for i, system := range systems {
			rate := idleCost{(after[i].seconds - before[i].seconds) / seconds, (after[i].bytes - before[i].bytes) / seconds}
			b.ReportMetric(100*rate.seconds, system.name+"-%core")
			b.ReportMetric(rate.bytes, system.name+"-B/s")
			if system.name == etcd {
				ofEtcd = rate
				continue
			}
			b.ReportMetric(rate.seconds/ofEtcd.seconds, system.name+"-cpu/etcd")
			b.ReportMetric(rate.bytes/ofEtcd.bytes, system.name+"-bytes/etcd")
		}
	}
	b.ReportMetric(0, "ns/op")
}

func idleEtcd(b *testing.B, ca *authority.Authority) idleSystem {
	b.Helper()
	system := idleSystem{name: etcd}
	for _, member := range formEtcdWith(b, ca) {
		system.processes, system.addresses = append(system.processes, member.Process), append(system.addresses, member.peerAddress)
		_ = member.conn.Close()
	}
	return system
}

func idleReplicas(b *testing.B, name string, binaries process.Binaries, ca *authority.Authority) idleSystem {
	b.Helper()
	var members []process.Member
	for i := range 3 {
		replica := fmt.Sprint("cp-", i+1)
		members = append(members, process.Member{
			Name: replica, YAML: `topology: {links: [{group: site-1, neighbors: ["*"]}]}`,
			Section: fmt.Sprintf("tls: {source: %s, client_ca: {type: file, path: %q}}", ca.Issue(b, name+"-"+replica, replica), ca.CA()),
		})
	}
	system := idleSystem{name: name}
	replicas := process.Form(b, binaries, members...)
	for _, replica := range replicas {
		system.processes, system.addresses = append(system.processes, replica.Process), append(system.addresses, replica.Cluster)
	}
	fleet, err := simulator.NewFleet(simulator.FleetOptions{
		Groups: 5, NodesPerGroup: 1, GroupPrefix: "site-", Network: simulator.NewNetwork(simulator.NetworkOptions{}),
		Node: simulator.NodeOptions{Servers: []simulator.Server{{replicas[2].Southbound}}},
	})
	if err == nil {
		err = fleet.Start()
	}
	if err != nil {
		b.Fatal(err)
	}
	for _, node := range fleet.Nodes() {
		b.Cleanup(node.Kill)
		for i := range 20 {
			node.Announce(simulator.InstanceName("org", node.Group(), fmt.Sprint("app-", i)))
		}
	}
	replicas[0].MustOperate(b, "status", "--wait", "--expect-nodes", "5")
	return system
}

// countPackets gives each system a counter of the packets to and from its members' ports.
func countPackets(b *testing.B, systems []idleSystem) {
	b.Helper()
	var counters, rules strings.Builder
	for _, system := range systems {
		fmt.Fprintf(&counters, "counter %s {}\n", system.name)
		for _, address := range system.addresses {
			_, port, _ := net.SplitHostPort(address)
			fmt.Fprintf(&rules, "tcp dport %[1]s counter name %[2]s\ntcp sport %[1]s counter name %[2]s\n", port, system.name)
		}
	}
	nft(b, fmt.Sprintf("table ip idle {\n%schain out {\ntype filter hook output priority 0;\n%s}\n}\n", &counters, &rules), "-f", "-")
	b.Cleanup(func() { nft(b, "", "delete", "table", "ip", "idle") })
}

func costs(b *testing.B, systems []idleSystem) []idleCost {
	b.Helper()
	var listed struct {
		Nftables []struct {
			Counter struct {
				Name  string
				Bytes float64
			}
		}
	}
	if err := json.Unmarshal(nft(b, "", "-j", "list", "counters"), &listed); err != nil {
		b.Fatal(err)
	}
	all := make([]idleCost, len(systems))
	for i, system := range systems {
		for _, member := range system.processes {
			all[i].seconds += member.ProcessorSeconds(b)
		}
		for _, entry := range listed.Nftables {
			if entry.Counter.Name == system.name {
				all[i].bytes = entry.Counter.Bytes
			}
		}
	}
	return all
}

func nft(b *testing.B, input string, arguments ...string) []byte {
	b.Helper()
	command := exec.Command("nft", arguments...) //nolint:noctx // The benchmark's context has ended before its cleanup.
	command.Stdin = strings.NewReader(input)
	output, err := command.CombinedOutput()
	if err != nil {
		b.Fatalf("nft: %v: %s", err, output)
	}
	return output
}
