package traffic

import (
	"net"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/test/rig/process"
)

func TestNeighbourThatOnlyListensIsNotSilent(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", process.Loopback(process.FreePort(t)))
	must(err)
	defer listener.Close()
	site, err := new(net.Dialer).DialContext(t.Context(), "tcp", listener.Addr().String())
	must(err)
	defer site.Close()
	socket, err := listener.Accept()
	must(err)
	defer socket.Close()
	m := NewMeter(hclog.NewNullLogger())
	counted, end := m.Track(socket, socket, "rome")
	defer end()

	for _, isFed := range []bool{false, true, false} {
		ticks := time.Tick(10 * time.Millisecond)
		for deadline := time.Now().Add(10 * time.Second); m.IsMostlySilent(200*time.Millisecond) == isFed; <-ticks {
			if time.Now().After(deadline) {
				t.Fatalf("the site is sent messages: %t, and counts as silent: %[1]t", isFed)
			}
			if isFed {
				_, err = counted.Write(update(1, 1))
				must(err)
			}
		}
	}
}
