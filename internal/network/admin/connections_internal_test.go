package admin

import (
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc/test/bufconn"
)

// counted is a connection from a host. The server that closes it is told that it ended, as
// the library does.
type counted struct {
	net.Conn
	server *Server
	host   string
	closed bool
}

func (c *counted) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(c.host), Port: 1} }

func (c *counted) Close() error {
	c.closed = true
	c.server.trackConnState(c, http.StateClosed)
	return nil
}

func connections(limit int, hosts ...string) (*Server, []*counted) {
	s := &Server{maxOpen: limit}
	var conns []*counted
	for _, host := range hosts {
		conns = append(conns, &counted{server: s, host: host})
	}
	return s, conns
}

// closed returns the indices of those that were closed.
func closed(conns []*counted) (indices []int) {
	for i, conn := range conns {
		if conn.closed {
			indices = append(indices, i)
		}
	}
	return indices
}

// When too many connections wait for a request, the oldest of the host that has most of
// them makes room.
func TestHostWithMostConnectionsMakesRoom(t *testing.T) {
	const a, b, c = "127.0.0.1", "127.0.0.2", "127.0.0.3"
	for name, test := range map[string]struct {
		hosts []string
		want  []int
	}{
		"as many as may be":       {[]string{a, b, b}, nil},
		"one host":                {[]string{a, a, a, a}, []int{0}},
		"one has most":            {[]string{a, b, b, b}, []int{1}},
		"as many of two":          {[]string{a, b, b, a}, []int{0}},
		"several, one after each": {[]string{a, b, c, b, b}, []int{1, 3}},
	} {
		s, conns := connections(3, test.hosts...)
		for _, conn := range conns {
			s.trackConnState(conn, http.StateNew)
		}
		if got := closed(conns); !slices.Equal(got, test.want) {
			t.Errorf("%s: closed are %v, want %v", name, got, test.want)
		}
	}
}

func TestConnectionWithAProfileIsSpared(t *testing.T) {
	const host = "127.0.0.1"
	s, conns := connections(2, host, host, host)
	defer s.exemptFromEviction(conns[0])()
	for _, conn := range conns {
		s.trackConnState(conn, http.StateNew)
	}
	if got := closed(conns); !slices.Equal(got, []int{1}) {
		t.Errorf("closed are %v", got)
	}
}

// A caller that does not read its answer loses its connection in time.
func TestAnswerThatNobodyReadsEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		listener := bufconn.Listen(16)
		check := func() []Check { return []Check{{Name: "ping", Problem: strings.Repeat("x", 10_000)}} }
		s := Serve(listener, Options{Live: check, Ready: check, Metrics: prometheus.NewRegistry(), Logger: hclog.NewNullLogger(), Limit: 4})
		defer func() { _ = s.Close() }()
		for wait, want := range map[time.Duration]bool{responseTimeout - time.Second: true, responseTimeout + time.Second: false} {
			conn, err := listener.DialContext(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if _, err := io.WriteString(conn, "GET /livez HTTP/1.0\r\n\r\n"); err != nil {
				t.Fatal(err)
			}
			<-time.After(wait)
			answer, _ := io.ReadAll(conn) // or it was cut
			if whole := len(answer) > 10_000; whole != want {
				t.Errorf("after %s %d bytes are read", wait, len(answer))
			}
			_ = conn.Close()
		}
	})
}
