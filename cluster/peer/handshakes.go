package peer

import (
	"container/list"
	"net"
	"net/netip"
	"sync"
	"time"
)

const (
	// maxHandshakes is the default limit on pending handshakes. One host may use half of the limit, so
	// that no host can use all of it.
	maxHandshakes = 1024
	// evictionGrace is how long a handshake may stay in each stage before it can be evicted for a new
	// connection. Until then a full port stops accepting, so each permit of the limiter is reused at
	// most five times a second. That limits the work for unauthenticated clients that reconnect at
	// once, and replicas behind them in the accept queue still get in soon.
	evictionGrace = 200 * time.Millisecond
	// hostBitsIPv6 is the length of the IPv6 prefix that counts as one host, since a machine usually
	// has a whole /64.
	hostBitsIPv6 = 64
)

// handshakeLimiter limits the accepted connections that are still in their handshake. Anybody who
// reaches the port can open them, so at the limit it evicts an old handshake instead of refusing the
// new one, which may be a replica's. A full queue once kept sshd's users out (CVE-2010-5107).
type handshakeLimiter struct {
	limit int

	mu                sync.Mutex
	total             int
	countByHost       map[string]int
	handshakesByClass map[evictionClass]*list.List // lists of *handshake, the oldest first; none is empty
}

// evictionClass groups handshakes by their host and their stage. Clients that stall fill one class and
// evict each other, while a replica in an earlier or later stage proceeds.
type evictionClass struct {
	host  string
	stage handshakeStage
}

type handshakeStage int

const (
	stageSilent        handshakeStage = iota // no byte has arrived
	stageReceiving                           // some bytes have arrived
	stageHelloReceived                       // the caller has identified itself, and has yet to prove its membership
	// stageVerified means that the certificate is verified or, without TLS, that the caller has sent
	// everything. Such a handshake is never evicted; a timeout limits it.
	stageVerified
)

// handshake is an accepted connection whose caller has not been admitted or refused yet. Read must not
// be called concurrently.
type handshake struct {
	net.Conn
	limiter          *handshakeLimiter
	hasReceivedBytes bool // used only by Read

	// The fields below are guarded by limiter.mu.
	class        evictionClass
	element      *list.Element // in its class's list; nil once finished or evicted
	inClassSince time.Time
}

// Read implements net.Conn.
func (g *handshake) Read(p []byte) (int, error) {
	n, err := g.Conn.Read(p)
	if n > 0 && !g.hasReceivedBytes {
		g.hasReceivedBytes = true
		g.limiter.advance(g, stageReceiving)
	}
	return n, err
}

func newHandshakeLimiter(limit int) *handshakeLimiter {
	return &handshakeLimiter{limit: limit, countByHost: map[string]int{}, handshakesByClass: map[evictionClass]*list.List{}}
}

// admission is the result of tryAdmit for a new connection.
type admission struct {
	handshake  *handshake    // nil if the connection was not admitted
	evicted    *handshake    // the handshake that was closed to admit the new one, if any
	retryAfter time.Duration // if not admitted: when to try again; 0: close the connection
}

// tryAdmit starts tracking a new connection. At the limit it evicts the oldest handshake from the
// largest group with the same host and stage; if the new connection's host has used its share, it
// evicts only from that host. Verified handshakes are never evicted; if there are no others, the
// connection is not admitted.
func (l *handshakeLimiter) tryAdmit(conn net.Conn) admission {
	host := HostOf(conn.RemoteAddr().String())
	l.mu.Lock()
	defer l.mu.Unlock()
	result := admission{handshake: &handshake{Conn: conn, limiter: l}}
	if perHost := l.countByHost[host] >= max(1, l.limit/2); perHost || l.total >= l.limit {
		oldest := l.evictionCandidate(func(c evictionClass) bool { return !perHost || c.host == host })
		if oldest == nil {
			return admission{}
		}
		if wait := evictionGrace - time.Since(oldest.inClassSince); wait > 0 {
			return admission{retryAfter: wait}
		}
		l.remove(oldest)
		_ = oldest.Close()
		result.evicted = oldest
	}
	l.add(result.handshake, evictionClass{host: host, stage: stageSilent})
	return result
}

// evictionCandidate returns the oldest handshake from the largest eligible group with the same host and
// stage, or nil if none may be evicted.
func (l *handshakeLimiter) evictionCandidate(eligible func(evictionClass) bool) *handshake {
	var found *handshake
	most := 0
	for class, waiting := range l.handshakesByClass {
		first := waiting.Front().Value.(*handshake)
		switch {
		case class.stage == stageVerified || !eligible(class):
		case waiting.Len() > most, waiting.Len() == most && first.inClassSince.Before(found.inClassSince):
			found, most = first, waiting.Len()
		}
	}
	return found
}

// advance moves a handshake to a later stage.
func (l *handshakeLimiter) advance(g *handshake, stage handshakeStage) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if g.element == nil || g.class.stage >= stage {
		return
	}
	class := evictionClass{host: g.class.host, stage: stage}
	l.remove(g)
	l.add(g, class)
}

// finish stops tracking a handshake. It returns false if the handshake was evicted before.
func (l *handshakeLimiter) finish(g *handshake) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if g.element == nil {
		return false
	}
	l.remove(g)
	return true
}

func (l *handshakeLimiter) add(g *handshake, class evictionClass) {
	waiting, ok := l.handshakesByClass[class]
	if !ok {
		waiting = list.New()
		l.handshakesByClass[class] = waiting
	}
	g.class, g.inClassSince = class, time.Now()
	g.element = waiting.PushBack(g)
	l.countByHost[class.host]++
	l.total++
}

func (l *handshakeLimiter) remove(g *handshake) {
	waiting := l.handshakesByClass[g.class]
	waiting.Remove(g.element)
	g.element = nil
	if waiting.Len() == 0 {
		delete(l.handshakesByClass, g.class)
	}
	l.total--
	if l.countByHost[g.class.host]--; l.countByHost[g.class.host] == 0 {
		delete(l.countByHost, g.class.host)
	}
}

// HostOf returns the key under which a remote address counts for limits per host: the IPv4 address, or
// the IPv6 /64.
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
