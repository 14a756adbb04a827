package traffic

import (
	"net"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

func TestNeighbourThatOnlyListensIsNotSilent(t *testing.T) {
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", process.Loopback(process.FreePort(t)))
	must.Succeed(t, err)
	defer listener.Close()
	site, err := new(net.Dialer).DialContext(t.Context(), "tcp", listener.Addr().String())
	must.Succeed(t, err)
	defer site.Close()
	socket, err := listener.Accept()
	must.Succeed(t, err)
	defer socket.Close()
	m := NewMeter(hclog.NewNullLogger())
	counted, end := m.Track(socket, socket, "rome", emptyOutbox)
	defer end()

	for _, isFed := range []bool{false, true, false} {
		ticks := time.Tick(10 * time.Millisecond)
		for deadline := time.Now().Add(10 * time.Second); m.IsMostlySilent(200*time.Millisecond) == isFed; <-ticks {
			if time.Now().After(deadline) {
				t.Fatalf("the site is sent messages: %t, and counts as silent: %[1]t", isFed)
			}
			if isFed {
				_, err = counted.Write(update(1, 1))
				must.Succeed(t, err)
			}
		}
	}
}
