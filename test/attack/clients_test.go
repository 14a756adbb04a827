//go:build e2e

package attack_test

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/internal/simulator"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// preface begins HTTP/2, with empty settings.
const preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00"

// port is one of a replica, as an attacker sees it.
type port struct {
	name, address string
	method        string // that a stranger may call
	greeting      string // with which an honest client begins
}

// client is what one attacker does. Its error does not matter.
type client func(ctx context.Context, to port) error

// connect comes from another host than the honest clients do. The connection ends with the
// context.
func (p port) connect(ctx context.Context) (net.Conn, error) {
	conn, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 66)}}).DialContext(ctx, "tcp", p.address)
	if err == nil {
		_ = conn.(*net.TCPConn).SetLinger(0) // leaves no port in TIME_WAIT
		context.AfterFunc(ctx, func() { _ = conn.Close() })
	}
	return conn, err
}

// greet says hello on a cluster port.
func greet(conn net.Conn, hello *slimcppb.Hello) (*slimcppb.HelloAnswer, error) {
	hello.Protocol, hello.BootId, hello.Advertise = 1, "boot", "127.0.0.66:1"
	body, head, answer := encode(hello), make([]byte, 8), &slimcppb.HelloAnswer{}
	_, _ = conn.Write(append(binary.BigEndian.AppendUint32([]byte("scp1"), uint32(len(body))), body...)) // the read says what went wrong
	if _, err := io.ReadFull(conn, head); err != nil {
		return nil, err
	}
	body = make([]byte, binary.BigEndian.Uint32(head[4:]))
	if _, err := io.ReadFull(conn, body); err != nil {
		return nil, err
	}
	return answer, proto.Unmarshal(body, answer)
}

func encode(message proto.Message) []byte {
	encoded, _ := proto.Marshal(message)
	return encoded
}

// raw sends bytes as they are.
type raw struct{}

func (raw) Name() string { return "proto" }
func (raw) Marshal(v any) (mem.BufferSlice, error) {
	return mem.BufferSlice{mem.SliceBuffer(v.([]byte))}, nil
}
func (raw) Unmarshal(mem.BufferSlice, any) error { return nil }

// stalling is a connection on which nothing is written beyond a number of bytes.
type stalling struct {
	net.Conn
	left   int
	closed <-chan struct{}
}

func (s *stalling) Write(p []byte) (int, error) {
	if len(p) >= s.left {
		<-s.closed
		return 0, net.ErrClosed
	}
	s.left -= len(p)
	return s.Conn.Write(p)
}

// dial connects a gRPC client that writes at most so many bytes; 0: as many as it likes.
func (p port) dial(ctx context.Context, most int) *grpc.ClientConn {
	conn, _ := grpc.NewClient("passthrough:///"+p.address, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) {
			conn, err := p.connect(ctx)
			if err == nil && p.name == "cluster" {
				_, err = greet(conn, &slimcppb.Hello{Kind: forCalls, ReplicaId: "stranger-00000001"})
			}
			if err != nil || most == 0 {
				return conn, err
			}
			return &stalling{Conn: conn, left: most, closed: ctx.Done()}, nil
		}))
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	return conn
}

// open begins a call and sends bytes as its first message, if there are any.
func open(ctx context.Context, conn *grpc.ClientConn, method string, message []byte, options ...grpc.CallOption) (grpc.ClientStream, error) {
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, method, append(options, grpc.ForceCodecV2(raw{}))...)
	if err == nil && message != nil {
		_ = stream.SendMsg(message) // RecvMsg says what went wrong
	}
	return stream, err
}

// again repeats what a client does until the context ends.
func again(once client) client {
	return func(ctx context.Context, to port) error {
		for ctx.Err() == nil {
			round, cancel := context.WithCancel(ctx)
			_ = once(round, to)
			cancel()
		}
		return nil
	}
}

// entries is a registration with so many empty connections, two bytes each.
func entries(connections int) []byte {
	entry := protowire.AppendBytes(protowire.AppendTag(nil, 4, protowire.BytesType), nil)
	return protowire.AppendString(protowire.AppendTag(nil, 8, protowire.BytesType), strings.Repeat(string(entry), connections))
}

// sends a message again and again, on connections that carry at most so many bytes.
func sends(message []byte, most int, options ...grpc.CallOption) client {
	return again(func(ctx context.Context, to port) error {
		stream, err := open(ctx, to.dial(ctx, most), to.method, message, options...)
		for err == nil {
			err = stream.RecvMsg(nil)
		}
		return err
	})
}

// holds opens calls with a header of some length and a message, and reads no answer.
func holds(calls, headerBytes int, message func() []byte) client {
	return func(ctx context.Context, to port) error {
		conn := to.dial(ctx, 0)
		ctx = metadata.AppendToOutgoingContext(ctx, "x-large", strings.Repeat("x", headerBytes))
		for range calls {
			if _, err := open(ctx, conn, to.method, message()); err != nil {
				return err
			}
		}
		return nil
	}
}

func nothing() []byte { return nil }

// idles opens connections and says nothing.
func idles(connections int) client {
	return func(ctx context.Context, to port) error {
		for range connections {
			if _, err := to.connect(ctx); err != nil && ctx.Err() != nil {
				return err
			}
		}
		return nil
	}
}

// drips sends the greeting a byte at a time.
func drips(ctx context.Context, to port) error {
	conn, err := to.connect(ctx)
	for i := 0; err == nil && i < len(to.greeting); i++ {
		select {
		case <-time.After(500 * time.Millisecond):
		case <-ctx.Done():
		}
		_, err = conn.Write([]byte{to.greeting[i]})
	}
	return err
}

// babbles sends random bytes behind the greeting.
func babbles(ctx context.Context, to port) error {
	conn, err := to.connect(ctx)
	if err != nil {
		return err
	}
	_, _ = io.Copy(conn, io.MultiReader(strings.NewReader(to.greeting), io.LimitReader(rand.Reader, 32<<10)))
	_, err = io.Copy(io.Discard, conn)
	return err
}

func registration(group, node, token string) *controllerpb.ControlMessage {
	return &controllerpb.ControlMessage{MessageId: "1", Payload: &controllerpb.ControlMessage_RegisterNodeRequest{
		RegisterNodeRequest: &controllerpb.RegisterNodeRequest{NodeId: node, DomainName: &group, Credentials: token},
	}}
}

func newNode() []byte { return encode(registration("attacker", rand.Text(), "")) }

// register returns the stream of a node that was told that it is registered.
func register(ctx context.Context, conn *grpc.ClientConn, request *controllerpb.ControlMessage) (controllerpb.ControllerService_OpenControlChannelClient, error) {
	stream, err := controllerpb.NewControllerServiceClient(conn).OpenControlChannel(ctx)
	if err != nil {
		return nil, err
	}
	_ = stream.Send(request) // Recv says what went wrong
	for {
		if answer, err := stream.Recv(); err != nil || answer.GetRegisterNodeResponse().GetSuccess() {
			return stream, err
		}
	}
}

// registers does so under a new id each time.
func registers(ctx context.Context, to port) error {
	conn := to.dial(ctx, 0)
	return again(func(ctx context.Context, _ port) error {
		_, err := register(ctx, conn, registration("attacker", rand.Text(), ""))
		return err
	})(ctx, to)
}

// announces a million names.
func announces(ctx context.Context, to port) error {
	stream, err := register(ctx, to.dial(ctx, 0), registration("attacker", "greedy", ""))
	for i := uint64(0); err == nil && i < 1000; i++ {
		command := &controllerpb.ConfigurationCommand{}
		for j := range uint64(1000) {
			command.RoutesToSet = append(command.RoutesToSet, &controllerpb.Route{Name: simulator.NewName("org", "ns", "greedy", i+2, j)})
		}
		err = stream.Send(&controllerpb.ControlMessage{MessageId: fmt.Sprint(i), Payload: &controllerpb.ControlMessage_ConfigCommand{ConfigCommand: command}})
	}
	return err
}
