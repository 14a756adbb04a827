package callers

import (
	"net"
	"strconv"
	"testing"
)

// from is a connection that comes from a host.
type from struct {
	net.Conn
	host string
}

func (f from) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(f.host), Port: 1} }
func (from) Close() error           { return nil }

// A newcomer displaces the oldest idle connection of the host that has most, and only one
// of its own owner.
func TestWhichConnectionMakesRoom(t *testing.T) {
	for name, c := range map[string]struct {
		hosts []string
		busy  []int
		want  int
	}{
		"the oldest":                 {[]string{"127.0.0.1", "127.0.0.2", "127.0.0.3"}, nil, 0},
		"of the host that has most":  {[]string{"127.0.0.1", "127.0.0.2", "127.0.0.2"}, nil, 1},
		"one without a call":         {[]string{"127.0.0.1", "127.0.0.2", "127.0.0.3"}, []int{0, 1}, 2},
		"the oldest if all have one": {[]string{"127.0.0.1", "127.0.0.2", "127.0.0.3"}, []int{0, 1, 2}, 0},
	} {
		table := NewTable(len(c.hosts))
		var open []*Conn
		for _, host := range c.hosts {
			conn, excess := table.Add(from{host: host}, "a")
			if open = append(open, conn); excess != nil {
				t.Fatalf("%s: connection %d is too many", name, len(open))
			}
		}
		for _, i := range c.busy {
			open[i].AddActiveCalls(1)
		}
		if _, excess := table.Add(from{host: "127.0.0.9"}, "b"); excess != nil {
			t.Errorf("%s: another owner takes room", name)
		}
		if _, excess := table.Add(from{host: "127.0.0.9"}, "a"); excess != open[c.want] {
			t.Errorf("%s: connection %d stays", name, c.want)
		}
		_ = open[(c.want+1)%len(open)].Close()
		if conns, _ := table.CountConnsAndCalls("a"); conns != len(c.hosts)-1 {
			t.Errorf("%s: %d connections after one was closed", name, conns)
		}
	}
}

func TestMadeUpIDsAreForgotten(t *testing.T) {
	var seen ByID[int]
	if !seen.Set("a", 1) || seen.Set("a", 2) {
		t.Error("not only the first value is called so")
	}
	for i := range MaxIDs - 1 {
		seen.Set(strconv.Itoa(i), i)
	}
	if value, _ := seen.Get("a"); value != 2 {
		t.Errorf("with room for all: %d", value)
	}
	seen.Set("b", 3)
	if value, _ := seen.Get("b"); value != 3 || len(seen.values) != 1 {
		t.Errorf("with one more: %d, of %d values", value, len(seen.values))
	}
}

// Where descriptors are few, non-members get fewer, and always enough to join.
func TestTheLimitOfNonMembersFollowsTheDescriptors(t *testing.T) {
	for handshakes, want := range map[int]int{0: MaxNonMembers, 1: minNonMembers, 20: 10, 1000: MaxNonMembers} {
		if got := NonMembersLimit(handshakes); got != want {
			t.Errorf("with %d handshakes: %d, want %d", handshakes, got, want)
		}
	}
}
