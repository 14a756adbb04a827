package sidecar

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"

	"github.com/slim-cp/slim-cp/internal/network/dial"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/heartbeat"
	"github.com/slim-cp/slim-cp/southbound/note"
)

// pingAfter and pingTimeout configure the keepalive towards a replica; pingAfter is gRPC's minimum.
// Without heartbeats, only this ping detects a dead replica.
const pingAfter, pingTimeout = 10 * time.Second, 3 * time.Second

// replicaStream is an open stream to a replica, on a connection of its own.
type replicaStream struct {
	stream     controllerpb.ControllerService_OpenControlChannelClient
	heartbeats *heartbeat.Watch
	// greeting is the replica's id and readiness. It is nil until the replica has sent it.
	greeting *slimcppb.Greeting
	close    func()
}

// openReplicaStream opens a stream to a replica, without registering the node. The context bounds only the opening.
func (s *Sidecar) openReplicaStream(ctx context.Context, continued bool) (*replicaStream, error) {
	watch := heartbeat.NewWatch()
	connection, err := s.options.Connect(ctx, dial.WrapTransport(watch.Wrap),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: pingAfter, Timeout: pingTimeout}),
		grpc.WithStaticStreamWindowSize(windowBytes), grpc.WithStaticConnWindowSize(windowBytes))
	if err != nil {
		return nil, err
	}
	lasting, cancel := context.WithCancel(metadata.NewOutgoingContext(context.Background(), featureHeaders(continued)))
	c := &replicaStream{heartbeats: watch, close: func() { cancel(); _ = connection.Close() }}
	defer context.AfterFunc(ctx, c.close)()
	c.stream, err = controllerpb.NewControllerServiceClient(connection).OpenControlChannel(lasting, grpc.MaxCallRecvMsgSize(note.MaxReplicaBytes))
	if err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

// featureHeaders returns the gRPC metadata that advertises the sidecar's features. The node's own headers are
// never forwarded.
func featureHeaders(continued bool) metadata.MD {
	kind := note.New
	if continued {
		kind = note.Continued
	}
	return metadata.Pairs(note.Header, kind,
		// Only replicas of 0.10.0 read these headers. They use no feature whose header is missing.
		"slim-cp-sidecar-sums", "1", "slim-cp-sidecar-beats", "1", "slim-cp-sidecar-ledger", "1", "slim-cp-sidecar-acks", "1")
}

// receive returns the replica's next message.
func (c *replicaStream) receive() (*message, error) {
	m, err := c.stream.Recv()
	if err == nil {
		c.heartbeats.OnData()
	}
	return m, err
}
