//go:build drills

package drills_test

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/slim-cp/slim-cp/test/rig/must"
)

// delays are the times that a packet takes from one site to another. The last two are those of a slow
// host and of farSite.
var delays = [...]time.Duration{25 * time.Millisecond, 30 * time.Millisecond, 35 * time.Millisecond, 150 * time.Millisecond, 40 * time.Millisecond}

const slowClass, farClass = len(delays) - 2, len(delays) - 1

// farSite is a round trip of 80 ms from every other site.
const farSite = 200

// network passes IP packets between hosts, with the delay between their sites. It does
// in the test what netem and a firewall would do, since not every kernel has those.
type network struct {
	t      testing.TB
	queues [len(delays)]chan packet

	mu          sync.Mutex // guards the following fields
	hosts       map[netip.Addr]*host
	blocked     map[[2]*host]int    // counts the faults in the way; nil stands for every other host
	connections map[connection]bool // all that were seen; true if it is forgotten
}

// host is a network namespace whose only way out is a TUN device that the test holds.
type host struct {
	site              int
	address           netip.Addr
	namespace, device *os.File
	slow              atomic.Bool
	// The following fields are guarded by network.mu. A line is nil unless the host has a narrow one.
	up, down *line
	sent     map[*host]int // bytes of IP packets, by their receiver
	// delayed is nil unless setRoundTrip was called. Each packet from or to the host then waits in it for oneWay.
	delayed chan packet
	oneWay  time.Duration
}

// connection is one direction of a TCP connection.
type connection struct {
	from, to *host
	ports    [4]byte
}

type packet struct {
	data []byte
	to   *host
	due  time.Time
}

func newNetwork(t testing.TB) *network {
	n := &network{t: t, hosts: map[netip.Addr]*host{}, blocked: map[[2]*host]int{}, connections: map[connection]bool{}}
	for i := range n.queues {
		n.queues[i] = n.newQueue()
	}
	return n
}

// newQueue returns a queue whose packets are delivered in order, each when it is due.
func (n *network) newQueue() chan packet {
	queue := make(chan packet, 4096)
	go func() {
		for {
			select {
			case p := <-queue:
				<-time.After(time.Until(p.due))
				_, _ = p.to.device.Write(p.data) // a network may lose packets
			case <-n.t.Context().Done():
				return
			}
		}
	}()
	return queue
}

// add makes a host at a site.
func (n *network) add(site int) *host {
	n.mu.Lock()
	h := &host{site: site, address: netip.AddrFrom4([4]byte{10, 77, byte(site), byte(len(n.hosts) + 1)}), sent: map[*host]int{}}
	n.hosts[h.address] = h
	n.mu.Unlock()
	if err := visit(h.create); err != nil {
		n.t.Fatalf("make a network namespace, which needs root: %v", err)
	}
	n.t.Cleanup(func() { must.Succeed(n.t, errors.Join(h.device.Close(), h.namespace.Close())) })
	// Without a subnet the resolver keeps the order of the addresses behind a name.
	h.run(n.t, "sh", "-ec", fmt.Sprintf("ip link set lo up; ip addr add %s/32 dev tun0; ip link set tun0 up; ip route add default dev tun0", h.address))
	go func() {
		for {
			data := make([]byte, 1500)
			size, err := h.device.Read(data)
			if err != nil {
				return
			}
			n.forward(h, data[:size])
		}
	}()
	return h
}

// visit runs a function that changes its thread's namespace. The thread returns to its own
// namespace and lives on: the programs that it has started would die with it.
func visit(work func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	own, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return err
	}
	defer own.Close()
	return errors.Join(work(), unix.Setns(int(own.Fd()), unix.CLONE_NEWNET))
}

// create makes the namespace and its device. It must run in visit.
func (h *host) create() (err error) {
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		return err
	}
	if h.namespace, err = os.Open("/proc/thread-self/ns/net"); err != nil {
		return err
	}
	request, err := unix.NewIfreq("tun0")
	if err != nil {
		return err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	device, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	err = unix.IoctlIfreq(device, unix.TUNSETIFF, request) // Go can poll the device only afterwards
	h.device = os.NewFile(uintptr(device), "tun0")
	return err
}

// dial opens a TCP connection from the host.
func (h *host) dial(to netip.AddrPort) (conn net.Conn, err error) {
	err = visit(func() error {
		if err := unix.Setns(int(h.namespace.Fd()), unix.CLONE_NEWNET); err != nil {
			return err
		}
		conn, err = net.DialTimeout("tcp", to.String(), setupTime)
		return err
	})
	return conn, err
}

// command returns a command line that runs a program on the host.
func (h *host) command(args ...string) []string {
	return append([]string{"nsenter", "--net=" + h.namespacePath()}, args...)
}

func (h *host) namespacePath() string {
	return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), h.namespace.Fd())
}

// run runs a short command on the host.
func (h *host) run(t testing.TB, args ...string) {
	line := h.command(args...)
	if out, err := exec.CommandContext(t.Context(), line[0], line[1:]...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

// forward passes on what is TCP over IPv4 without options, unless a fault is in its way.
func (n *network) forward(from *host, data []byte) {
	if len(data) < 40 || data[0] != 0x45 || data[9] != unix.IPPROTO_TCP {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	to := n.hosts[netip.AddrFrom4([4]byte(data[16:20]))]
	c := connection{from, to, [4]byte(data[20:24])}
	if to == nil || n.connections[c] || n.blocked[[2]*host{from, to}]+n.blocked[[2]*host{from, nil}]+n.blocked[[2]*host{nil, to}] > 0 {
		return
	}
	n.connections[c] = false
	from.sent[to] += len(data)
	if narrow := cmp.Or(from.up, to.down); narrow != nil && !narrow.exempt[from] && !narrow.exempt[to] {
		narrow.carry(data, to)
		return
	}
	if delay := from.oneWay + to.oneWay; delay > 0 {
		select {
		case cmp.Or(from.delayed, to.delayed) <- packet{data, to, time.Now().Add(delay)}:
		default:
		}
		return
	}
	if from.site == to.site {
		_, _ = to.device.Write(data) // a network may lose packets
		return
	}
	class := (from.site + to.site) % slowClass
	if from.site == farSite || to.site == farSite {
		class = farClass
	}
	if from.slow.Load() || to.slow.Load() {
		class = slowClass
	}
	select {
	case n.queues[class] <- packet{data, to, time.Now().Add(delays[class])}:
	default:
	}
}

// setRoundTrip gives a host a line with this round trip to the other hosts of its site.
func (n *network) setRoundTrip(h *host, roundTrip time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if h.delayed == nil {
		h.delayed = n.newQueue()
	}
	h.oneWay = roundTrip / 2
}

// block drops all packets between two hosts, or with nil all of one host.
func (n *network) block(a, b *host) (unblock func()) {
	count := func(change int) {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.blocked[[2]*host{a, b}] += change
		n.blocked[[2]*host{b, a}] += change
	}
	count(1)
	return func() { count(-1) }
}

// forget drops the packets of the present connections between two hosts, as a NAT does
// that has lost its table.
func (n *network) forget(a, b *host) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for c := range n.connections {
		if c.from == a && c.to == b || c.from == b && c.to == a {
			n.connections[c] = true
		}
	}
}

// lead makes an address that several hosts share lead to one of them.
func (n *network) lead(address netip.Addr, to *host) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hosts[address] = to
}
