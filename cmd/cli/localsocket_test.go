package cli

import (
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
)

func TestCommandsTryTheLocalSocketOnlyIfNothingIsConfigured(t *testing.T) {
	isolate(t)
	local, named := &stub{}, &stub{}
	client.LocalSocket = strings.TrimPrefix(serveUnix(t, local), "unix://")
	if got := run(t, Options{}, "segment", "list"); got.Code != exit.Done || local.calls() != 1 {
		t.Fatalf("%d calls at the socket: %+v", local.calls(), got)
	}
	runLine(t, serve(t, named), "segment list", exit.Done)
	if local.calls() != 1 || named.calls() != 1 {
		t.Errorf("%d calls at the socket, and %d at the server that was named", local.calls(), named.calls())
	}
}
