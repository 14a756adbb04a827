//go:build interop

package interop_test

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"google.golang.org/grpc"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// scriptedPlane is the control plane of one node, real or simulated. It sends only what a test tells it to.
type scriptedPlane struct {
	controllerpb.UnimplementedControllerServiceServer
	t        *testing.T
	endpoint string
	opened   chan scriptedStream // gets each stream on which a registration was answered
	answers  chan *controlMessage
	current  scriptedStream
	// refusesNext makes the plane refuse one registration.
	refusesNext atomic.Bool

	mu      sync.Mutex        // guards the following field
	notices []*controlMessage // what the node has said without being asked
}

type scriptedStream struct {
	controlStream
	end context.CancelFunc
}

func startScriptedPlane(t *testing.T) *scriptedPlane {
	t.Helper()
	p := &scriptedPlane{
		t: t, endpoint: process.Loopback(process.FreePort(t)), opened: make(chan scriptedStream, 1), answers: make(chan *controlMessage, 1),
	}
	// Fixed windows spare the node gRPC's pings. Its answer to one would hold the next message back for 40 ms (protocol E18).
	server := grpc.NewServer(grpc.StaticStreamWindowSize(messageLimit), grpc.StaticConnWindowSize(messageLimit))
	controllerpb.RegisterControllerServiceServer(server, p)
	listener, err := net.Listen("tcp", p.endpoint)
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = server.Serve(listener) }() // It ends with Stop.
	t.Cleanup(server.Stop)
	return p
}

func (p *scriptedPlane) OpenControlChannel(stream controlStream) error {
	if err := stream.SendHeader(nil); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	go func() {
		defer cancel()
		for m, err := stream.Recv(); err == nil; m, err = stream.Recv() {
			p.handle(ctx, scriptedStream{stream, cancel}, m)
		}
	}()
	<-ctx.Done()
	return nil
}

func (p *scriptedPlane) handle(ctx context.Context, stream scriptedStream, m *controlMessage) {
	if m.GetConfigCommand() == nil && m.GetRegisterNodeRequest() == nil {
		select {
		case p.answers <- m:
		case <-ctx.Done():
		}
		return
	}
	p.mu.Lock()
	p.notices = append(p.notices, m)
	p.mu.Unlock()
	if m.GetRegisterNodeRequest() == nil {
		return
	}
	answer := &controllerpb.RegisterNodeResponse{OriginalMessageId: m.GetMessageId(), Success: !p.refusesNext.Swap(false)}
	if stream.Send(&controlMessage{Payload: &controllerpb.ControlMessage_RegisterNodeResponse{RegisterNodeResponse: answer}}) != nil {
		return
	}
	select {
	case p.opened <- stream:
	case <-ctx.Done():
	}
}

// awaitRegistration returns when the node has registered on a new stream.
func (p *scriptedPlane) awaitRegistration() {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), nodeStart)
	defer cancel()
	p.current = receive(ctx, p.t, p.opened, "registration")
}

// registersWithin reports whether the node registers on a new stream in time.
func (p *scriptedPlane) registersWithin(limit time.Duration) bool {
	select {
	case p.current = <-p.opened:
		return true
	case <-time.After(limit):
		return false
	}
}

// ask sends a request, and returns the messages of its answer.
func (p *scriptedPlane) ask(request *controlMessage) (answer []*controlMessage) {
	p.t.Helper()
	request.MessageId = uuid.NewString()
	if err := p.current.Send(request); err != nil {
		p.t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(p.t.Context(), stubAnswer)
	defer cancel()
	for {
		m := receive(ctx, p.t, p.answers, "answer to "+request.String())
		answer = append(answer, m)
		if m.GetConfigCommandAck() != nil || m.GetRouteListResponse().GetDone() || m.GetConnectionListResponse().GetDone() {
			return answer
		}
	}
}

// heard returns the notices and registrations since the last call of forget.
func (p *scriptedPlane) heard() []*controlMessage {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.notices)
}

// forget drops the oldest notices. Later ones stay, so that none passes unseen.
func (p *scriptedPlane) forget(count int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.notices = p.notices[count:]
}
