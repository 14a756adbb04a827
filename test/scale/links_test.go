//go:build e2e

package scale_test

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	"github.com/slim-cp/slim-cp/sidecar/ping"
	"github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/observer"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

const (
	linkRounds = 9
	// linkTurn is how long one load runs on one link.
	linkTurn   = time.Second
	linkSecret = "the secret of a site, 32 bytes or more"

	realNode = `tracing: {log_level: warn}
runtime: {n_cores: %d}
services:
  slim/0:
    node_id: node-GROUP
    domain_name: GROUP
    dataplane:
      servers: [{endpoint: %q, tls: {insecure: true}}, %s]
    controller:
      outbound_clients: [{endpoint: "", tls: {%s}}]
      clients:
        - endpoint: "https://%s"
          tls: {ca_source: {type: file, path: DIR/ca.pem}, source: {type: file, cert: DIR/node.pem, key: DIR/node.key}}
`
)

// BenchmarkLinks compares a link whose TLS the hub's sidecar terminates with one whose TLS the hub's node
// terminates, and with one that a guard reads. It then compares nodes that have a thread for each processor with
// nodes that have one.
// With -before it first compares the sidecar with that of other binaries. Each comparison is a case with
// links of its own, so that none counts the memory that an earlier one has used.
func BenchmarkLinks(b *testing.B) {
	binaries, err := process.Build()
	if err != nil {
		b.Fatal(err)
	}
	const heading, allThreads = "  %-58s %10s %10s %6s\n", 0
	usual := func(b *testing.B) *link { return startLink(b, binaries, true, allThreads) }
	if *before != "" {
		b.Run("before", func(b *testing.B) {
			fmt.Printf(heading, "the sidecar", "before", "now", "ratio")
			compareLinks(startLink(b, process.Binaries(*before), true, allThreads), usual(b))
		})
	}
	b.Run("tls", func(b *testing.B) {
		fmt.Printf(heading, "TLS is terminated by the", "node", "sidecar", "ratio")
		compareLinks(startLink(b, binaries, false, allThreads), usual(b))
	})
	b.Run("guard", func(b *testing.B) {
		fmt.Printf(heading, "the guard, with 1,000 rules", "none", "enforce", "ratio")
		compareLinks(usual(b), startLink(b, binaries, true, allThreads, guardWithRules(1000)))
	})
	b.Run("threads", func(b *testing.B) {
		fmt.Printf(heading, "threads of each node", fmt.Sprint(runtime.NumCPU()), "1", "ratio")
		compareLinks(usual(b), startLink(b, binaries, true, 1))
	})
}

// guardWithRules makes each message of the dialler take the longest way to its verdict.
func guardWithRules(count int) string {
	rules := []string{`{match: "$group/*/*", announce: [$group]}`}
	for _, group := range []string{"hub", "dialler"} {
		parts := simulator.FleetName(group, 1).GetStrName()
		rules = append(rules, fmt.Sprintf(`{match: "%s/%s/%s", announce: [%s], export: [hub, dialler]}`,
			parts.GetStrComponent_0(), parts.GetStrComponent_1(), parts.GetStrComponent_2(), group))
	}
	for len(rules) < count {
		rules = append(rules, fmt.Sprintf(`{match: "team%d/*/*", announce: [hub]}`, len(rules)))
	}
	return "guard: {trusted: [hub], mode: enforce}\nnames: {rules: [" + strings.Join(rules, ", ") + "]}"
}

// compareLinks lets two links take turns, so that other work on the machine slows both alike.
func compareLinks(base, changed *link) {
	for _, load := range []func(*link) []figure{
		(*link).pace,
		func(l *link) []figure { return l.flood(1) },
		func(l *link) []figure { return l.flood(64) },
		(*link).weigh,
	} {
		var first, second [][]figure
		for range linkRounds {
			first, second = append(first, load(base)), append(second, load(changed))
		}
		for i, f := range first[0] {
			one, other := medianOf(first, i), medianOf(second, i)
			fmt.Printf("  %-58s %10.2f %10.2f", f.what, one, other)
			if one > 0 {
				fmt.Printf(" %6.2f", other/one)
			}
			fmt.Println()
		}
	}
}

// medianOf returns the median of one figure over the rounds.
func medianOf(rounds [][]figure, i int) float64 {
	var values []float64
	for _, round := range rounds {
		values = append(values, round[i].value)
	}
	return percentile(values, 50)
}

// percentile sorts the values, of which there must be one at least.
func percentile(values []float64, percent int) float64 {
	slices.Sort(values)
	return values[(len(values)-1)*percent/100]
}

// realSite is a real node with its sidecar and one application. That speaks the node's wire format by
// itself, since one in Python would be slower than the link.
type realSite struct {
	node    *process.Process
	sidecar *sidecarProcess
	app     ping.Port
	name    *dataplanepb.Name
}

// siteSettings are the parts of a site's files that concern links. DIR stands for the sidecar's folder.
type siteSettings struct{ sidecar, listener, dialTLS string }

func startRealSite(b *testing.B, binaries process.Binaries, replica, group string, settings siteSettings, threads int) *realSite {
	s := &realSite{name: simulator.FleetName(group, 1)}
	s.sidecar = startSidecar(b, binaries, fmt.Sprintf(
		"controller: {endpoint: 'http://%s', tls: {insecure: true}}\nauth: {type: shared_secret, secret: %q}\n%s",
		replica, linkSecret, settings.sidecar))
	apps := process.Loopback(process.FreePort(b))
	config := fmt.Sprintf(realNode, threads, apps, settings.listener, settings.dialTLS, s.sidecar.listen)
	config = strings.NewReplacer("GROUP", group, "DIR", s.sidecar.dir).Replace(config)
	s.node = process.Start(b, process.Spec{
		Name: "node of " + group, Path: "../interop/venv/bin/python",
		Args: []string{"-u", "../interop/slim_node.py", fileWith(b, config)},
	})
	s.node.WaitStdout(b, "ready ", time.Minute)
	var err error
	if s.app, err = ping.Dial(b.Context(), apps); err != nil {
		b.Fatal(err)
	}
	return s
}

// serve passes over the node's answer to the announcement, which has no payload.
func (s *realSite) serve(take func(ping.Message)) {
	s.app.Serve(s.name, func(m ping.Message) {
		if m.Kind != "" {
			take(m)
		}
	})
}

// linkSettings returns the settings of both ends. Either way each proves itself to the other.
func linkSettings(b *testing.B, bySidecar bool) (hub, dialler siteSettings) {
	outer, inner := process.Loopback(process.FreePort(b)), process.Loopback(process.FreePort(b))
	if bySidecar {
		hub.sidecar = fmt.Sprintf("links: {mtls: true, listen: %q, node: %q}", outer, inner)
		hub.listener = fmt.Sprintf("{endpoint: %q, tls: {insecure: true}, "+
			"metadata: {external_endpoint: %q, client_config: {tls: {insecure: false}}}}", inner, outer)
		dialler.sidecar = "links: {mtls: true}"
		dialler.dialTLS = "ca_source: {type: file, path: DIR/neighbours.pem}, " +
			"source: {type: file, cert: DIR/link.pem, key: DIR/link.key}"
		return hub, dialler
	}
	ca := authority.New(b)
	hub.listener = fmt.Sprintf("{endpoint: %q, tls: {source: %s, client_ca: {type: file, path: %q}}, "+
		"metadata: {external_endpoint: %[1]q}}", outer, ca.Issue(b, "hub"), ca.CA())
	dialler.dialTLS = fmt.Sprintf("ca_source: {type: file, path: %q}, source: %s", ca.CA(), ca.Issue(b, "dialler"))
	return hub, dialler
}

// link joins two sites. The hub's application sends every message back.
type link struct {
	*testing.B
	hub, dialler *realSite
	echoes       chan struct{}
}

// windowKilobytes of a flood are under way. With far less, delayed acknowledgements would set its pace.
const windowKilobytes = 2048

func startLink(b *testing.B, binaries process.Binaries, bySidecar bool, threads int, more ...string) *link {
	replica := process.StartReplica(b, binaries, fmt.Sprintf("database: {type: raft, path: %q}\n"+
		"topology: {links: [{group: hub, neighbors: [dialler]}], "+
		"registration_auth: {type: shared_secret, secrets: {hub: %[2]q, dialler: %[2]q}}}\n", b.TempDir(), linkSecret)+strings.Join(more, "\n"))
	hub, dialler := linkSettings(b, bySidecar)
	l := &link{
		B: b, echoes: make(chan struct{}, windowKilobytes),
		hub:     startRealSite(b, binaries, replica.Southbound, "hub", hub, threads),
		dialler: startRealSite(b, binaries, replica.Southbound, "dialler", dialler, threads),
	}
	go l.hub.serve(func(m ping.Message) {
		m.From, m.To = m.To, m.From
		l.hub.app.Send(m)
	})
	go l.dialler.serve(func(ping.Message) { l.echoes <- struct{}{} })
	routes := observer.Dial(b, replica.Northbound)
	routes.WaitRoute(b, "hub/node-hub", "dialler/node-dialler", observer.NameOf(l.dialler.name))
	routes.WaitRoute(b, "dialler/node-dialler", "hub/node-hub", observer.NameOf(l.hub.name))
	return l
}

// send puts the content into the type of the payload, which a node passes on like the payload's bytes.
func (l *link) send(content string) {
	l.dialler.app.Send(ping.Message{From: l.dialler.name, To: l.hub.name, Kind: content})
}

func (l *link) awaitEcho() {
	select {
	case <-l.echoes:
	case <-time.After(10 * time.Second):
		l.Fatal("a message was not echoed")
	}
}

// pace leaves time between messages, so that none waits for a delayed acknowledgement of TCP.
func (l *link) pace() []figure {
	const pause = 50 * time.Millisecond
	var trips []float64
	content := strings.Repeat("x", 1000)
	for begun := time.Now(); time.Since(begun) < linkTurn; <-time.After(pause) {
		sent := time.Now()
		l.send(content)
		l.awaitEcho()
		trips = append(trips, time.Since(sent).Seconds()*1000)
	}
	return []figure{
		{"paced round trip, median, ms", percentile(trips, 50)},
		{"paced round trip, p90, ms", percentile(trips, 90)},
	}
}

// flood sends as fast as the echoes come. An echo counts as a message.
func (l *link) flood(kilobytes int) []figure {
	content, inFlight := strings.Repeat("x", kilobytes*1000), windowKilobytes/kilobytes
	node, beside, begun := l.hub.node.ProcessorSeconds(l), l.hub.sidecar.ProcessorSeconds(l), time.Now()
	for range inFlight {
		l.send(content)
	}
	sent := inFlight
	for ; time.Since(begun) < linkTurn; sent++ {
		l.awaitEcho()
		l.send(content)
	}
	for range inFlight {
		l.awaitEcho()
	}
	node, beside = l.hub.node.ProcessorSeconds(l)-node, l.hub.sidecar.ProcessorSeconds(l)-beside
	messages, prefix := float64(2*sent), fmt.Sprint(kilobytes, " KB: ")
	return []figure{
		{prefix + "throughput, MB/s", messages * float64(len(content)) / 1e6 / time.Since(begun).Seconds()},
		{prefix + "processor time of a message, node and sidecar, µs", (node + beside) * 1e6 / messages},
		{prefix + "the sidecar's part, µs", beside * 1e6 / messages},
	}
}

func (l *link) weigh() []figure {
	_, peak := l.hub.sidecar.Megabytes(l)
	return []figure{{"peak resident memory of the hub's sidecar, MB", peak}}
}
