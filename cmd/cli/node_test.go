package cli

import (
	"errors"
	"regexp"
	"strings"
	"testing"

	"google.golang.org/grpc/metadata"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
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
	wantParts(t, runLine(t, server, "node list", ExitDone).stdout, "hub.example:46359")
	if got := run(t, Options{Dialect: Slimctl, Server: server}, "controller", "node", "list").stdout; !strings.Contains(got, "127.0.0.1:46357") {
		t.Errorf("slimctl shows the first listener, as upstream's does:\n%s", got)
	}
}

// sitesWithMTLS has a hub and a site with sidecars, and a node without one.
type sitesWithMTLS struct{ stub }

func (*sitesWithMTLS) ListNodes(_ *controlplanepb.NodeListRequest, stream controlplanepb.ControlPlaneService_ListNodesServer) error {
	stream.SetTrailer(metadata.Pairs("slimcp-mtls-bin", string([]byte{0b011})))
	forApplications := &controllerpb.ConnectionDetails{Endpoint: "127.0.0.1:46357"}
	forGroups := &controllerpb.ConnectionDetails{Endpoint: "127.0.0.1:46360", ExternalEndpoint: new("hub.example:46359"), TlsRequired: true}
	return errors.Join(
		stream.Send(&controlplanepb.NodeEntry{Id: "hub/1", Connections: []*controllerpb.ConnectionDetails{forApplications, forGroups}}),
		stream.Send(&controlplanepb.NodeEntry{Id: "site/1", Connections: []*controllerpb.ConnectionDetails{forApplications}}),
		stream.Send(&controlplanepb.NodeEntry{Id: "bare/1", Connections: []*controllerpb.ConnectionDetails{forApplications}}))
}

func TestNodeListShowsMTLS(t *testing.T) {
	isolate(t)
	server := serve(t, &sitesWithMTLS{})
	table := runLine(t, server, "node list -o wide", ExitDone).stdout
	for _, row := range []string{`hub/1 .* MTLS`, `site/1 .* MTLS \(dials only\)`, `bare/1 .* NONE`} {
		if !regexp.MustCompile(row + ` +-\n`).MatchString(table) {
			t.Errorf("no row matches %s:\n%s", row, table)
		}
	}
	if document := runLine(t, server, "node list -o json", ExitDone).stdout; strings.Contains(strings.ToUpper(document), "MTLS") {
		t.Errorf("the JSON must say what the node reports:\n%s", document)
	}
}
