//go:build interop

package interop_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/uuid"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/test/rig/observer"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

type (
	controlMessage = controllerpb.ControlMessage
	nodeCommand    = controllerpb.ConfigurationCommand
	controlStream  = grpc.BidiStreamingServer[controlMessage, controlMessage]
)

// drivenNode is a real node whose control plane is the test.
type drivenNode struct {
	controllerpb.UnimplementedControllerServiceServer
	*node
	t *testing.T
	// stream is set before the first message is said.
	stream controlStream
	said   chan *controlMessage
}

func (d *drivenNode) OpenControlChannel(stream controlStream) error {
	d.stream = stream
	err := stream.Send(&controlMessage{Payload: &controllerpb.ControlMessage_Ack{Ack: &controllerpb.Ack{Success: true}}})
	for err == nil {
		var m *controlMessage
		if m, err = stream.Recv(); m.GetRegisterNodeRequest() != nil {
			answer := &controllerpb.RegisterNodeResponse{OriginalMessageId: m.GetMessageId(), Success: true}
			err = stream.Send(&controlMessage{Payload: &controllerpb.ControlMessage_RegisterNodeResponse{RegisterNodeResponse: answer}})
		}
		select {
		case d.said <- m:
		case <-stream.Context().Done():
		}
	}
	return err
}

func startDrivenNode(t *testing.T, group string, release int) *drivenNode {
	t.Helper()
	d, server := &drivenNode{t: t, said: make(chan *controlMessage, 64)}, grpc.NewServer()
	controllerpb.RegisterControllerServiceServer(server, d)
	listener, err := net.Listen("tcp", process.Loopback(process.FreePort(t)))
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = server.Serve(listener) }() // It ends with Stop.
	t.Cleanup(server.Stop)
	d.node = startNode(t, nodeSpec{group: group, id: "node-" + group, port: process.FreePort(t), controlPlane: listener.Addr().String(), release: release})
	d.await("registration", func(m *controlMessage) bool { return m.GetRegisterNodeRequest() != nil })
	return d
}

func (d *drivenNode) await(what string, matches func(*controlMessage) bool) *controlMessage {
	d.t.Helper()
	ctx, cancel := context.WithTimeout(d.t.Context(), stubAnswer)
	defer cancel()
	for {
		if m := receive(ctx, d.t, d.said, what); matches(m) {
			return m
		}
	}
}

func (d *drivenNode) ask(m *controlMessage) *controlMessage {
	d.t.Helper()
	m.MessageId = uuid.NewString()
	if err := d.stream.Send(m); err != nil {
		d.t.Fatal(err)
	}
	return d.await("answer", func(m *controlMessage) bool { return m.GetConfigCommandAck() != nil || m.GetRouteListResponse() != nil })
}

// obeys sends a command, and checks which of its routes the node has done.
func (d *drivenNode) obeys(what string, command *nodeCommand, want ...bool) {
	d.t.Helper()
	ack := d.ask(&controlMessage{Payload: &controllerpb.ControlMessage_ConfigCommand{ConfigCommand: command}}).GetConfigCommandAck()
	if !slices.EqualFunc(ack.GetRoutesStatus(), want, func(route *controllerpb.RouteAck, done bool) bool { return route.GetSuccess() == done }) {
		d.t.Fatalf("%s: the node says %v, want %v", what, ack, want)
	}
}

// wantRouted checks the names that the node lists over a link.
func (d *drivenNode) wantRouted(linkID string, want ...string) {
	d.t.Helper()
	var got []string
	request := &controllerpb.ControlMessage_RouteListRequest{RouteListRequest: &controllerpb.RouteListRequest{}}
	for _, entry := range d.ask(&controlMessage{Payload: request}).GetRouteListResponse().GetEntries() {
		if slices.ContainsFunc(entry.GetConnections(), func(over *controllerpb.ConnectionEntry) bool { return over.GetLinkId() == linkID }) {
			got = append(got, observer.NameOf(entry.GetName()))
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		d.t.Fatalf("the node routes %q, want %q", got, want)
	}
}

// SLIM promises nothing of what pinned routes rely on (protocol E19, N14).
func TestNodeKeepsAPinnedRouteDeletable(t *testing.T) {
	t.Parallel()
	for text := range strings.SplitSeq(*releases, ",") {
		t.Run(text+".x", func(t *testing.T) {
			release, _ := strconv.Atoi(text) // The flag has passed the check in prepare.
			d, far, linkID := startDrivenNode(t, "a", release), startDrivenNode(t, "b", release), uuid.NewString()
			dial := fmt.Sprintf(`{"endpoint": "http://%s", "tls": {"insecure": true}, "link_id": %q}`, far.endpoint(), linkID)
			d.obeys("a dial", &nodeCommand{ConnectionsToCreate: []*controllerpb.Connection{{LinkId: linkID, ConfigData: dial}}})
			var apps []*app
			var plain []*controllerpb.Route
			for _, name := range []string{alice, bob} {
				apps = append(apps, startScript(t, release, "slim_app.py", d.node, name))
				notice := d.await("announcement", func(m *controlMessage) bool {
					routes := m.GetConfigCommand().GetRoutesToSet()
					return len(routes) > 0 && observer.NameOf(routes[0].GetName()) == name
				})
				plain = append(plain, &controllerpb.Route{Name: notice.GetConfigCommand().GetRoutesToSet()[0].GetName(), LinkId: &linkID})
			}
			pinned := []*controllerpb.Route{proto.CloneOf(plain[0])}
			pinned[0].Name.StrName.StrComponent_2 += " (pinned by slim-cp)"

			d.obeys("two routes", &nodeCommand{RoutesToSet: plain}, true, true)
			d.obeys("the pin of the first", &nodeCommand{RoutesToSet: pinned, RoutesToDelete: plain[:1]}, true, true)
			d.wantRouted(linkID, alice, bob)
			kept := []*controllerpb.Connection{{LinkId: linkID, ConfigData: "{}"}}
			d.obeys("a full state", &nodeCommand{Reconcile: true, ConnectionsToCreate: kept, RoutesToSet: slices.Concat(pinned, plain[1:])}, true, true)
			for _, a := range apps {
				a.leave(t)
				d.await("withdrawal", func(m *controlMessage) bool {
					routes := m.GetConfigCommand().GetRoutesToDelete()
					return len(routes) > 0 && observer.NameOf(routes[0].GetName()) == a.name
				})
			}
			d.obeys("deletions by the plain text", &nodeCommand{RoutesToDelete: plain}, false, false)
			d.wantRouted(linkID, alice, bob)
			d.obeys("the deletion of the pin", &nodeCommand{RoutesToDelete: pinned}, true)
			d.wantRouted(linkID, bob)
		})
	}
}
