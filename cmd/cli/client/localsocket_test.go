package client

import (
	"crypto/tls"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/network/dial"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

// moveLocalSocket lets the client look for this machine's replica in an empty folder.
func moveLocalSocket(t *testing.T) {
	t.Helper()
	LocalSocket = filepath.Join(t.TempDir(), "s")
	ReplicaDir, SidecarDir = filepath.Join(t.TempDir(), "none"), filepath.Join(t.TempDir(), "none")
}

func listenAtLocalSocket(t *testing.T) {
	t.Helper()
	moveLocalSocket(t)
	socket := must.Value(net.Listen("unix", LocalSocket))
	t.Cleanup(func() { _ = socket.Close() })
}

func TestAMissingLocalSocketIsNoReasonToAdviseSudo(t *testing.T) {
	moveLocalSocket(t)
	got := tryLocalSocket(t.Context(), Endpoint{isDefault: true, Address: DefaultServer})
	if hint := got.connectionHint(dial.CallFailure{}, SlimCP); got.Address != DefaultServer || hint != "" {
		t.Errorf("the command asks %s, with the hint %q", got.Address, hint)
	}
}

func TestTheLocalSocketIsReachedWithoutAProxy(t *testing.T) {
	listenAtLocalSocket(t)
	address := "unix://" + LocalSocket
	got := tryLocalSocket(t.Context(), Endpoint{isDefault: true, Address: DefaultServer, Proxy: &dial.Proxy{}})
	if got.Address != address || got.Proxy != nil {
		t.Errorf("the command asks %s through %v", got.Address, got.Proxy)
	}
}

func TestSettingsForAPortPassOverTheLocalSocket(t *testing.T) {
	listenAtLocalSocket(t)
	for name, c := range map[string]Endpoint{
		"credentials": {isDefault: true, Endpoint: dial.Endpoint{Address: DefaultServer, Authorization: "Bearer x"}},
		"TLS":         {isDefault: true, Endpoint: dial.Endpoint{Address: DefaultServer, TLS: &tls.Config{MinVersion: tls.VersionTLS13}}},
	} {
		if got := tryLocalSocket(t.Context(), c); got.Address != DefaultServer {
			t.Errorf("with %s the command asks %s", name, got.Address)
		}
	}
}

// A dev cluster that answered in place of a dead replica would pass every check.
func TestADeadLocalReplicaIsNamedAndNotReplaced(t *testing.T) {
	moveLocalSocket(t)
	port, err := net.ListenUnix("unix", &net.UnixAddr{Name: LocalSocket, Net: "unix"})
	if err != nil {
		t.Fatal(err)
	}
	port.SetUnlinkOnClose(false)
	_ = port.Close()
	got := tryLocalSocket(t.Context(), Endpoint{isDefault: true, Address: DefaultServer})
	if hint := got.connectionHint(dial.CallFailure{}, SlimCP); !got.deadLocalSocket || !strings.Contains(hint, "replica is not running") {
		t.Errorf("the hint is %q", hint)
	}
	RemoveDeadLocalSocket()
	if tryLocalSocket(t.Context(), Endpoint{isDefault: true}).deadLocalSocket {
		t.Error("the socket would keep commands from a dev cluster that starts now")
	}
}

func TestAFailedCommandSaysWhatRunsOnItsMachine(t *testing.T) {
	for want, dir := range map[string]*string{"systemctl status slim-cp": &ReplicaDir, "slim-cp sidecar status": &SidecarDir} {
		moveLocalSocket(t)
		*dir = t.TempDir()
		got := tryLocalSocket(t.Context(), Endpoint{isDefault: true, Address: DefaultServer})
		if hint := got.connectionHint(dial.CallFailure{}, SlimCP); !strings.Contains(hint, want) || strings.Contains(hint, ";") {
			t.Errorf("the hint is %q, want %q", hint, want)
		}
		named := tryLocalSocket(t.Context(), Endpoint{Address: DefaultServer})
		if hint := named.connectionHint(dial.CallFailure{}, SlimCP); hint != "" {
			t.Errorf("the hint for a server that was named is %q", hint)
		}
	}
}

func TestAWaitFindsALocalSocketThatOpensLater(t *testing.T) {
	moveLocalSocket(t)
	first := tryLocalSocket(t.Context(), Endpoint{isDefault: true, Address: DefaultServer})
	servers := newServerPool([]Endpoint{first}, time.Second)
	defer servers.close()
	if servers.lookForLocalSocket(t.Context()); servers.current().Address != DefaultServer {
		t.Errorf("without the socket the command asks %s", servers.current().Address)
	}
	listenAtLocalSocket(t)
	if servers.lookForLocalSocket(t.Context()); servers.current().Address != "unix://"+LocalSocket {
		t.Errorf("the command asks %s", servers.current().Address)
	}
}
