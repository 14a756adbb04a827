package cli

import (
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	"github.com/slim-cp/slim-cp/test/rig/clitest"
)

// twoListeners has a node whose first listener is for applications, as in deploy/node/node.yaml.
type twoListeners struct{ stub }

func (*twoListeners) ListNodes(_ *controlplanepb.NodeListRequest, stream controlplanepb.ControlPlaneService_ListNodesServer) error {
	return stream.Send(&controlplanepb.NodeEntry{Id: "hub/1", Domain: "hub", Connections: []*controllerpb.ConnectionDetails{
		{Endpoint: "127.0.0.1:46357"}, {Endpoint: "0.0.0.0:46359", ExternalEndpoint: new("hub.example:46359")},
	}})
}

func TestNodeListShowsTheListenerThatOthersDial(t *testing.T) {
	isolate(t)
	server := serve(t, &twoListeners{})
	clitest.WantParts(t, runLine(t, server, "node list", exit.Done).Stdout, "hub.example:46359")
	if got := run(t, Options{Dialect: Slimctl, Server: server}, "controller", "node", "list").Stdout; !strings.Contains(got, "127.0.0.1:46357") {
		t.Errorf("slimctl shows the first listener, as upstream's does:\n%s", got)
	}
}
