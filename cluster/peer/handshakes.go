package peer

import (
	"container/list"
	"net"
	"net/netip"
	"sync"
	"time"
)

const (
	// maxHandshakes bounds the connections that have not been answered yet, where the
	// options do not. One host has half of them: nobody takes all places alone.
	maxHandshakes = 1024
	// grace is what a handshake has for each step before it may be pushed out. The port
	// waits for that, so each place takes five connections a second at most:
	// strangers that come again at once cost less, and replicas behind them in the
	// backlog get in soon.
	grace = 200 * time.Millisecond
	// hostBitsIPv6 is the length of the prefix that counts as one host: whoever
	// has an IPv6 address mostly has all of its /64.
	hostBitsIPv6 = 64
)

// handshakes holds the accepted connections that have not been answered yet. Anybody
// who reaches the port can open them, so there is always room made instead of
// refusing a newcomer, who may be a replica: a full queue kept sshd's users out
// (CVE-2010-5107).
type handshakes struct {
	limit int

	mu      sync.Mutex
	total   int
	hosts   map[string]int       // handshakes
	classes map[class]*list.List // of *handshake, the oldest in front; none is empty
}

// class is what handshakes compete in: the host they come from, and how far they
// have come. Those who stall fill one class and push each other out, while a
// replica, in the one before or behind, gets on.
type class struct {
	host  string
	stage stage
}

type stage int

const (
	silent   stage = iota // not a byte has come
	speaking              // some have
	greeted               // the hello is complete, and the proof of membership is due
	// verified: the certificate is, or without TLS the caller has said all. Such a
	// handshake is never pushed out; its time is bounded.
	verified
)

// handshake is a connection that has not been answered yet. Read is for one goroutine at a time.
type handshake struct {
	net.Conn
	handshakes *handshakes
	spoke      bool // Read's

	// Guarded by handshakes.mu.
	class class
	place *list.Element // nil: it was answered or closed
	since time.Time     // in the class
}

// Read implements net.Conn.
func (g *handshake) Read(p []byte) (int, error) {
	n, err := g.Conn.Read(p)
	if n > 0 && !g.spoke {
		g.spoke = true
		g.handshakes.advance(g, speaking)
	}
	return n, err
}

func newHandshakes(limit int) *handshakes {
	return &handshakes{limit: limit, hosts: map[string]int{}, classes: map[class]*list.List{}}
}

// admission is what became of a newcomer.
type admission struct {
	handshake *handshake    // nil: it was not taken in
	evicted   *handshake    // closed to make room
	wait      time.Duration // until it may be tried again; 0: it has to be closed
}

// enter takes a connection in. If there is no room, it closes the handshake that has
// waited longest in the fullest class, of the same host if that host has its
// share. Verified ones stay: if there are no others, nobody is taken in.
func (l *handshakes) enter(conn net.Conn) admission {
	host := HostOf(conn.RemoteAddr().String())
	l.mu.Lock()
	defer l.mu.Unlock()
	result := admission{handshake: &handshake{Conn: conn, handshakes: l}}
	if perHost := l.hosts[host] >= max(1, l.limit/2); perHost || l.total >= l.limit {
		oldest := l.oldest(func(c class) bool { return !perHost || c.host == host })
		if oldest == nil {
			return admission{}
		}
		if wait := grace - time.Since(oldest.since); wait > 0 {
			return admission{wait: wait}
		}
		l.remove(oldest)
		_ = oldest.Close()
		result.evicted = oldest
	}
	l.add(result.handshake, class{host: host, stage: silent})
	return result
}

// oldest returns the handshake that has been longest in the fullest class. Nil:
// nobody may be pushed out.
func (l *handshakes) oldest(eligible func(class) bool) *handshake {
	var found *handshake
	most := 0
	for class, waiting := range l.classes {
		first := waiting.Front().Value.(*handshake)
		switch {
		case class.stage == verified || !eligible(class):
		case waiting.Len() > most, waiting.Len() == most && first.since.Before(found.since):
			found, most = first, waiting.Len()
		}
	}
	return found
}

// advance notes how far a handshake has come.
func (l *handshakes) advance(g *handshake, stage stage) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if g.place == nil || g.class.stage >= stage {
		return
	}
	class := class{host: g.class.host, stage: stage}
	l.remove(g)
	l.add(g, class)
}

// leave lets a handshake out. False: it was pushed out before.
func (l *handshakes) leave(g *handshake) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if g.place == nil {
		return false
	}
	l.remove(g)
	return true
}

func (l *handshakes) add(g *handshake, class class) {
	waiting, ok := l.classes[class]
	if !ok {
		waiting = list.New()
		l.classes[class] = waiting
	}
	g.class, g.since = class, time.Now()
	g.place = waiting.PushBack(g)
	l.hosts[class.host]++
	l.total++
}

func (l *handshakes) remove(g *handshake) {
	waiting := l.classes[g.class]
	waiting.Remove(g.place)
	g.place = nil
	if waiting.Len() == 0 {
		delete(l.classes, g.class)
	}
	l.total--
	if l.hosts[g.class.host]--; l.hosts[g.class.host] == 0 {
		delete(l.hosts, g.class.host)
	}
}

// HostOf returns what a connection's remote address counts for.
func HostOf(remote string) string {
	address, err := netip.ParseAddrPort(remote)
	if err != nil {
		return remote
	}
	host := address.Addr().Unmap().WithZone("")
	if host.Is4() {
		return host.String()
	}
	return netip.PrefixFrom(host, hostBitsIPv6).Masked().String()
}
