package cli

import (
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/internal/network/dial"
)

func TestAMissingLocalSocketIsNoReasonToAdviseSudo(t *testing.T) {
	isolate(t)
	got := tryLocalSocket(t.Context(), endpoint{isDefault: true, Endpoint: dial.Endpoint{Address: DefaultServer}})
	if hint := got.connectionHint(dial.CallFailure{}, slimCPProgram); got.Address != DefaultServer || hint != "" {
		t.Errorf("the command asks %s, with the hint %q", got.Address, hint)
	}
}

func TestTheLocalSocketIsReachedWithoutAProxy(t *testing.T) {
	isolate(t)
	address := serveUnix(t, &stub{})
	localSocket = strings.TrimPrefix(address, "unix://")
	got := tryLocalSocket(t.Context(), endpoint{isDefault: true, Endpoint: dial.Endpoint{Address: DefaultServer, Proxy: &dial.Proxy{}}})
	if got.Address != address || got.Proxy != nil {
		t.Errorf("the command asks %s through %v", got.Address, got.Proxy)
	}
}
