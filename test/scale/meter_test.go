//go:build e2e

package scale_test

import (
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/process"
)

// meter counts the bytes that clients send through its proxies.
type meter struct{ atomic.Int64 }

// proxy returns a listener that leads to the target. The whole round trip is put on what clients send.
func (m *meter) proxy(tb testing.TB, target string, roundTrip time.Duration) net.Listener {
	listener, err := net.Listen("tcp", process.Loopback(process.FreePort(tb)))
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = listener.Close() })
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go m.pass(client, target, roundTrip)
		}
	}()
	return listener
}

func (m *meter) pass(client net.Conn, target string, roundTrip time.Duration) {
	defer client.Close()
	<-time.After(roundTrip) // TCP's handshake takes one.
	server, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	line := make(chan packet, packetsInFlight)
	go m.read(client, line, roundTrip)
	go func() {
		defer server.Close()
		for p := range line {
			<-time.After(time.Until(p.due))
			_, _ = server.Write(p.data) // The other direction meets the same error, and closes the client.
		}
	}()
	_, _ = io.Copy(client, server)
}

const packetsInFlight = 1024

type packet struct {
	due  time.Time
	data []byte
}

func (m *meter) read(client net.Conn, line chan<- packet, delay time.Duration) {
	defer close(line)
	buffer := make([]byte, 32<<10)
	for {
		n, err := client.Read(buffer)
		if err != nil {
			return
		}
		m.Add(int64(n))
		line <- packet{time.Now().Add(delay), append([]byte(nil), buffer[:n]...)}
	}
}
