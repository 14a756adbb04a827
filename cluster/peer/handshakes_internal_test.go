package peer

import (
	"fmt"
	"net"
	"testing"

	"pgregory.net/rapid"
)

type hostAddr string

func (a hostAddr) Network() string { return "tcp" }
func (a hostAddr) String() string  { return string(a) }

// caller is a connection that only has an address.
type caller struct {
	net.Conn
	from   string
	closed bool
}

func (c *caller) RemoteAddr() net.Addr { return hostAddr(c.from) }
func (c *caller) Close() error {
	c.closed = true
	return nil
}

// Whatever comes, the handshakes keep their bounds; somebody makes room after the grace
// unless all are verified; and who makes room is of the fullest class.
func TestHandshakesKeepsItsBounds(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l := newHandshakeLimiter(maxHandshakes)
		var waiting []*handshake
		for range rapid.IntRange(1, 40).Draw(t, "steps") {
			host := fmt.Sprintf("10.0.0.%d", rapid.IntRange(1, 5).Draw(t, "host"))
			count := rapid.IntRange(1, 300).Draw(t, "count")
			reached := handshakeStage(rapid.IntRange(int(stageSilent), int(stageVerified)).Draw(t, "stage"))
			leaving := rapid.Bool().Draw(t, "leaving")
			for range count {
				if g := comeIn(t, l, host); g != nil {
					l.advance(g, reached)
					waiting = append(waiting, g)
				}
			}
			for i := 0; leaving && i < len(waiting); i += 2 {
				pushedOut := waiting[i].element == nil
				if l.finish(waiting[i]) == pushedOut {
					t.Fatal("a handshake was let out twice, or not at all")
				}
			}
		}
	})
}

// age lets the grace of all handshakes pass.
func age(l *handshakeLimiter) {
	for _, waiting := range l.handshakesByClass {
		for place := waiting.Front(); place != nil; place = place.Next() {
			g := place.Value.(*handshake)
			g.inClassSince = g.inClassSince.Add(-evictionGrace)
		}
	}
}

func comeIn(t *rapid.T, l *handshakeLimiter, host string) *handshake {
	sizes := map[evictionClass]int{}
	for class, waiting := range l.handshakesByClass {
		sizes[class] = waiting.Len()
	}
	full := l.countByHost[host] >= maxHandshakes/2
	conn := &caller{from: host + ":1"}
	entry := l.tryAdmit(conn)
	if entry.retryAfter > 0 {
		age(l)
		entry = l.tryAdmit(conn)
	}
	if evicted := entry.evicted; evicted != nil {
		class := evicted.class
		if !evicted.Conn.(*caller).closed || class.stage == stageVerified || full && class.host != host {
			t.Fatalf("%v made room for one from %s", class, host)
		}
		for other, size := range sizes {
			if other.stage != stageVerified && (!full || other.host == host) && size > sizes[class] {
				t.Fatalf("of %d in %v, one made room, though %d are in %v", sizes[class], class, size, other)
			}
		}
	}
	if entry.handshake == nil {
		for class := range sizes {
			if class.stage != stageVerified && (!full || class.host == host) {
				t.Fatalf("one from %s was refused, while %v could make room", host, class)
			}
		}
	}
	total, perHost := 0, map[string]int{}
	for class, waiting := range l.handshakesByClass {
		total += waiting.Len()
		perHost[class.host] += waiting.Len()
	}
	if total > maxHandshakes || perHost[host] > maxHandshakes/2 || total != l.total || perHost[host] != l.countByHost[host] {
		t.Fatalf("%d waiting, %d of %s", total, perHost[host], host)
	}
	return entry.handshake
}

func TestHostOf(t *testing.T) {
	for remote, want := range map[string]string{
		"10.1.2.3:4":               "10.1.2.3",
		"[::ffff:10.1.2.3]:4":      "10.1.2.3",
		"[2001:db8:1:2:3:4:5:6]:7": "2001:db8:1:2::/64",
		"[fe80::1%eth0]:7":         "fe80::/64",
		"pipe":                     "pipe",
	} {
		if got := HostOf(remote); got != want {
			t.Errorf("%s counts for %s, want %s", remote, got, want)
		}
	}
}
