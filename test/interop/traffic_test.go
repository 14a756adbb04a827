//go:build interop

package interop_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/sidecar/ping"
	"github.com/slim-cp/slim-cp/test/rig/observer"
	"github.com/slim-cp/slim-cp/test/rig/process"
	"github.com/slim-cp/slim-cp/test/rig/scrape"
)

// countedStar is a hub whose sidecar accepts the links of three sites.
type countedStar struct {
	*lab
	cluster             *cluster
	berlin, paris, rome *node
}

func startCountedStar(t *testing.T) *countedStar {
	t.Helper()
	c := formCluster(t, `links: [{group: hub, neighbors: ["*"]}]`+secretsOf("hub", "berlin", "paris", "rome"))
	outer, inner := process.Loopback(process.FreePort(t)), process.Loopback(process.FreePort(t))
	hub, _ := c.startSidecarWith(t, "hub", 3, fmt.Sprintf("links: {mtls: true, listen: %q, node: %q}\n", outer, inner))
	hub.internal, hub.mtls, hub.external, hub.behindSidecar = true, true, outer, inner
	specs := []nodeSpec{hub}
	for group, release := range map[string]int{"berlin": 3, "paris": 2, "rome": 3} {
		site, _ := c.startSidecarWith(t, group, release, "links: {mtls: true}\n")
		site.internal, site.mtls = true, true
		specs = append(specs, site)
	}
	s := &countedStar{lab: c.ask(t, c.replicas[0]), cluster: c}
	nodes := map[string]*node{}
	for _, n := range s.start(t, specs...) {
		nodes[n.group] = n
	}
	s.berlin, s.paris, s.rome = nodes["berlin"], nodes["paris"], nodes["rome"]
	s.MustOperate(t, "status", "--wait", "--expect-nodes", "4")
	return s
}

// counts are what a replica says of one hop.
func counts(t *testing.T, r *process.Replica, from, to string) (messages, bytes int, known bool) {
	t.Helper()
	page, _ := scrape.Get(t, r.Admin)
	labels := fmt.Sprintf(`{from=%q,node_id="hub/node",to=%q}`, from, to)
	count, known := page.Series["slimcp_link_messages_total"+labels]
	return int(count), int(page.Series["slimcp_link_bytes_total"+labels]), known
}

// awaitWords returns what a command prints, once it has an exit code and some words.
func (s *countedStar) awaitWords(t *testing.T, command string, fails bool, words string) {
	t.Helper()
	observer.Eventually(t, command+" to say "+words, func(context.Context) error {
		code, stdout, stderr := s.Operate(t, strings.Fields(command)...)
		if said := process.Unwrapped(stdout + stderr); (code != 0) != fails || !strings.Contains(said, words) {
			return errors.New(said)
		}
		return nil
	})
}

func TestCountsAgreeWithWhatApplicationsSend(t *testing.T) {
	t.Parallel()
	// A link begins with a message each way, and a session has some to open and to close.
	const ownMessages, padding, header = 10, 2000, 2000
	s := startCountedStar(t)
	talker, listener := startApp(t, s.berlin, "org/chat/talker", "--quiet"), startApp(t, s.paris, "org/chat/listener", "--quiet")
	s.wantReached(t, s.paris, "org/chat/listener", "berlin")
	s.wantReached(t, s.berlin, "org/chat/talker", "paris")
	talker.do(t, "talk org/chat/listener 10 "+strings.Repeat("x", padding))
	listener.waitCount(t, "message", 300)
	talker.do(t, "hush")
	sent := len(talker.texts("sent"))
	listener.waitCount(t, "message", sent)
	for _, r := range s.cluster.replicas {
		for _, hop := range []struct {
			from, to string
			want     int
		}{{"berlin", "hub", sent}, {"hub", "paris", sent}, {"paris", "hub", 0}, {"hub", "berlin", 0}, {"hub", "rome", 0}} {
			observer.Eventually(t, fmt.Sprintf("%d messages from %s to %s", hop.want, hop.from, hop.to), func(context.Context) error {
				messages, bytes, known := counts(t, r, hop.from, hop.to)
				if !known || messages < hop.want || messages > hop.want+ownMessages || bytes < hop.want*padding || bytes > hop.want*padding+messages*header {
					return fmt.Errorf("%s has %d messages with %d bytes", r.Member.Name, messages, bytes)
				}
				t.Logf("%s to %s: %d sent, %d counted with %d bytes", hop.from, hop.to, hop.want, messages, bytes)
				return nil
			})
		}
	}
	if list := s.MustOperate(t, "link", "list", "-o", "wide"); strings.Contains(list, "unknown") {
		t.Errorf("the traffic of a link is unknown:\n%s", list)
	}
}

func TestHungApplicationHoldsUpNoOtherSite(t *testing.T) {
	t.Parallel()
	s := startCountedStar(t)
	caller, agent := simulator.FleetName("berlin", 1), simulator.FleetName("rome", 1)
	running, stopCalling := context.WithCancel(t.Context())
	defer stopCalling()
	hanging, endAgent := context.WithCancel(t.Context())
	defer endAgent()
	connect := func(ctx context.Context, n *node) ping.Port {
		port, err := ping.Dial(ctx, n.endpoint())
		if err != nil {
			t.Fatal(err)
		}
		return port
	}
	go connect(hanging, s.rome).Serve(agent, func(ping.Message) { <-hanging.Done() })
	calls := connect(running, s.berlin)
	go calls.Serve(caller, func(ping.Message) {})
	s.wantReached(t, s.rome, observer.NameOf(agent), "berlin")
	go func() {
		call := ping.Message{From: caller, To: agent, Kind: strings.Repeat("x", 64_000)}
		for ticks := time.Tick(10 * time.Millisecond); running.Err() == nil; <-ticks {
			calls.Send(call)
		}
	}()

	const cause = "group rome does not take its messages from hub ("
	s.awaitWords(t, "status --strict", true, cause)
	s.MustOperate(t, "ping", "berlin", "paris", "--count", "3")
	s.awaitWords(t, "explain route "+observer.NameOf(agent)+" paris", true, cause)
	stopCalling()
	endAgent()
	s.awaitWords(t, "status --strict", true, "group rome did not take its messages from hub in time")
	s.MustOperate(t, "ping", "berlin", "rome", "--count", "1")
}
