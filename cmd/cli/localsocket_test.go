package cli

import (
	"crypto/tls"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/internal/network/dial"
)

func TestCommandsTryTheLocalSocketOnlyIfNothingIsConfigured(t *testing.T) {
	isolate(t)
	local, named := &stub{}, &stub{}
	localSocket = strings.TrimPrefix(serveUnix(t, local), "unix://")
	if got := run(t, Options{}, "segment", "list"); got.code != exit.Done || local.calls() != 1 {
		t.Fatalf("%d calls at the socket: %+v", local.calls(), got)
	}
	runLine(t, serve(t, named), "segment list", exit.Done)
	for name, c := range map[string]endpoint{
		"credentials": {isDefault: true, Endpoint: dial.Endpoint{Address: DefaultServer, Authorization: "Bearer x"}},
		"TLS":         {isDefault: true, Endpoint: dial.Endpoint{Address: DefaultServer, TLS: &tls.Config{MinVersion: tls.VersionTLS13}}},
	} {
		if got := tryLocalSocket(t.Context(), c); got.Address != DefaultServer {
			t.Errorf("with %s the command asks %s", name, got.Address)
		}
	}
	if local.calls() != 1 || named.calls() != 1 {
		t.Errorf("%d calls at the socket, and %d at the server that was named", local.calls(), named.calls())
	}
}

// A dev cluster that answered in place of a dead replica would pass every check.
func TestADeadLocalReplicaIsNamedAndNotReplaced(t *testing.T) {
	isolate(t)
	localSocket = filepath.Join(t.TempDir(), "s")
	port, err := net.ListenUnix("unix", &net.UnixAddr{Name: localSocket, Net: "unix"})
	if err != nil {
		t.Fatal(err)
	}
	port.SetUnlinkOnClose(false)
	_ = port.Close()
	got := tryLocalSocket(t.Context(), endpoint{isDefault: true, Endpoint: dial.Endpoint{Address: DefaultServer}})
	if hint := got.connectionHint(dial.CallFailure{}, slimCPProgram); !got.deadLocalSocket || !strings.Contains(hint, "replica is not running") {
		t.Errorf("the hint is %q", hint)
	}
	RemoveDeadLocalSocket()
	if tryLocalSocket(t.Context(), endpoint{isDefault: true}).deadLocalSocket {
		t.Error("the socket would keep commands from a dev cluster that starts now")
	}
}
