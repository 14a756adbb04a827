package process

import (
	"net"
	"os/exec"
	"testing"
)

// Another process counts by itself, so it may come to a port whose server has not started yet.
func TestFreePortIsReservedBeforeItIsBound(t *testing.T) {
	first := FreePort(t)
	lastPort.Store(uint32(first - firstPort + portCount - 1))
	if second := FreePort(t); second == first {
		t.Errorf("port %d was handed out twice", first)
	}
}

func TestFreePortCanBeBoundWhileProcessesStart(t *testing.T) {
	started := make(chan error, 1)
	go func() {
		var err error
		for i := 0; i < 200 && err == nil; i++ {
			err = exec.Command("true").Run()
		}
		started <- err
	}()
	for i := 0; i < 2000 && len(started) == 0; i++ {
		t.Run("port", func(t *testing.T) {
			listener, err := net.Listen("tcp", Loopback(FreePort(t)))
			if err != nil {
				t.Fatal(err)
			}
			_ = listener.Close()
		})
	}
	if err := <-started; err != nil {
		t.Fatal(err)
	}
}

func TestFreePortPassesOverAListener(t *testing.T) {
	port := FreePort(t)
	listener, err := net.Listen("tcp", Loopback(port))
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	if canBind(port) {
		t.Errorf("port %d has a listener, and counts as free", port)
	}
}
