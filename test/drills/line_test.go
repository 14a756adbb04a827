//go:build drills

package drills_test

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// shape describes a site's line, which is the same in both directions.
type shape struct {
	bitsPerSecond int
	// delay is that of an empty line. Packets that would wait for longer than buffer are dropped.
	delay, buffer time.Duration
}

// line is one direction of a site's line.
type line struct {
	shape
	queue  chan packet
	freeAt time.Time
	// exempt are the hosts whose packets take another way.
	exempt map[*host]bool
}

// narrow puts a line between a host and all others but the exempt ones.
func (n *network) narrow(h *host, to shape, exempt map[*host]bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	h.up, h.down = &line{shape: to, queue: n.newQueue(), exempt: exempt}, &line{shape: to, queue: n.newQueue(), exempt: exempt}
}

func (l *line) carry(data []byte, to *host) {
	waits := max(time.Until(l.freeAt), 0)
	if waits > l.buffer {
		return
	}
	l.freeAt = time.Now().Add(waits + time.Duration(8*len(data))*time.Second/time.Duration(l.bitsPerSecond))
	select {
	case l.queue <- packet{data, to, l.freeAt.Add(l.delay)}:
	default:
	}
}

// saturate sends as much as TCP can between two hosts, in both directions, until the test ends.
func (n *network) saturate(a, b *host) {
	const streams = 4
	at := netip.AddrPortFrom(b.address, 20100)
	var listener net.Listener
	must.Succeed(n.t, visit(func() (err error) {
		if err = unix.Setns(int(b.namespace.Fd()), unix.CLONE_NEWNET); err == nil {
			listener, err = net.Listen("tcp", at.String())
		}
		return err
	}))
	defer listener.Close()
	var ends []net.Conn
	for range streams {
		near, err := a.dial(at)
		must.Succeed(n.t, err)
		far, err := listener.Accept()
		must.Succeed(n.t, err)
		ends = append(ends, near, far)
	}
	for _, end := range ends {
		n.t.Cleanup(func() { _ = end.Close() })
		go func() { _, _ = io.Copy(io.Discard, end) }()
		go func() { _, _ = end.Write(make([]byte, 32<<20)) }() // That lasts for minutes.
	}
}

// attachments returns how often the node's sidecar has attached to a replica. Its warning "not attached
// to the cluster" does not count.
func (m *machine) attachments() int {
	log := m.sidecar.Text(process.Stderr)
	return strings.Count(log, "attached to the cluster") - strings.Count(log, "not attached to the cluster")
}

// A site of two nodes, of which one is the gateway.
var siteAndHub = held(layout{fleet: "a1@1 a2@2 b1@3", links: "ab", diallers: "a"})

func TestTrafficOnASlowNetworkMovesNoSidecar(t *testing.T) {
	prepare(t)
	for name, c := range map[string]struct {
		shape
		saturated bool
	}{
		"round trips of 1.2 s":         {shape{100e6, 600 * time.Millisecond, s}, false},
		"saturated with a deep buffer": {shape{2e6, 20 * time.Millisecond, s}, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := startLab(t, variant{drill{layout: siteAndHub}, secure, standard})
			gateway := l.gateway("a")
			before := gateway.attachments()
			if l.net.narrow(gateway.host, c.shape, nil); c.saturated {
				l.net.saturate(gateway.host, l.net.add(0))
			}
			if poll(2*time.Minute, func() bool { return gateway.attachments() != before }); gateway.attachments() != before {
				t.Errorf("the sidecar has left its replica:\n%s", gateway.sidecar.Text(process.Stderr))
			}
		})
	}
}

// TCP doubles its pause each time that it loses the same packet again, so no timeout tells such a line from a silent
// replica. The sidecar may therefore move, but seldom. That must cost no message and no link, and afterwards
// the sidecar must serve a new name over the same line.
//
// The other nodes are exempt from the line. Its pauses also outlast their keepalives, which would end a link whether or
// not the sidecar moves.
func TestTrafficLosesNothingWhileASidecarsNetworkDropsPackets(t *testing.T) {
	const maxMoves = 6 // in two minutes; a sidecar that left at each timeout would move every two seconds
	prepare(t)
	l := startLab(t, variant{drill{layout: siteAndHub}, secure, standard})
	gateway := l.gateway("a")
	ends := [2]*machine{gateway, l.gateway("b")}
	l.startBystanders(ends)
	before := gateway.attachments()
	otherNodes := map[*host]bool{}
	for _, n := range l.nodes {
		otherNodes[n.host] = n != gateway
	}
	harm := l.harmOf(func() error {
		l.net.narrow(gateway.host, shape{2e6, 20 * time.Millisecond, 100 * time.Millisecond}, otherNodes)
		l.net.saturate(gateway.host, l.net.add(0))
		poll(2*time.Minute, func() bool { return false })
		return nil
	})
	moves := gateway.attachments() - before
	if t.Logf("the sidecar has moved %d times", moves); moves > maxMoves {
		harm = append(harm, fmt.Sprintf("that is more than %d moves", maxMoves))
	}
	if len(harm) > 0 {
		t.Errorf("%s\n%s", strings.Join(harm, "\n"), l.state())
	}
	l.startTalkers("newcomer-", ends) // Old routes outlive a sidecar that never attaches again, but new ones need it.
}

// The bytes are those of IP packets, so they include the headers of TLS, TCP and IP.
func TestTrafficOfAnIdleSiteIsUnderAGigabyteAMonth(t *testing.T) {
	const measured, month = 3 * time.Minute, 30 * 24 * time.Hour // That is three sweeps.
	prepare(t)
	l := startLab(t, variant{drill{layout: siteAndHub}, mutual, standard})
	sentTo := func(receivers []*machine) (sum int) {
		l.net.mu.Lock()
		defer l.net.mu.Unlock()
		for _, n := range l.group("a") {
			for _, to := range receivers {
				sum += n.sent[to.host]
			}
		}
		return sum
	}
	l.await("a leader of some age", func() bool { return time.Now().After(l.ready) })
	toCluster, toHub := sentTo(l.replicas), sentTo(l.group("b"))
	poll(measured, func() bool { return false })
	megabytes := func(bytes int) float64 { return float64(bytes) * float64(month/measured) / 1e6 }
	control, link := megabytes(sentTo(l.replicas)-toCluster), megabytes(sentTo(l.group("b"))-toHub)
	report := fmt.Sprintf("in 30 days the site sends %.0f MB to the replicas, and %.0f MB over its link", control, link)
	if t.Log(report); control == 0 || control >= 1000 {
		t.Error("that is not between 0 and 1 GB")
	}
}
