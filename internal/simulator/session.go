package simulator

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/slim-cp/slim-cp/internal/sleep"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
)

const (
	// outboxSize is how many outgoing messages are buffered while the stream is blocked.
	outboxSize = 128
	// maxQueuedNotices bounds the claims, announcements and withdrawals that wait for the next registration.
	maxQueuedNotices = 1000
	// dialTimeout is the default of NodeOptions.DialTimeout.
	dialTimeout = 3 * time.Second
	// bufferSize is gRPC's read buffer, in bytes. It is small, so that a thousand nodes fit into one process.
	bufferSize = 4 << 10
	// windowSize is the flow-control window, in bytes. It is fixed, because gRPC would estimate it with
	// a ping for each message.
	windowSize = 2 << 20
)

// controlStream is one open stream to a control plane.
type controlStream struct {
	ctx      context.Context // ends with the stream, however that ends
	cancel   context.CancelFunc
	conn     net.Conn
	client   *grpc.ClientConn
	stream   controllerpb.ControllerService_OpenControlChannelClient
	incoming chan recvResult
	outbox   chan *controllerpb.ControlMessage
	tasks    sync.WaitGroup
}

// recvResult is one message of a stream, or its end.
type recvResult struct {
	message *controllerpb.ControlMessage
	err     error
}

// connect opens a stream for a node that does not retry its registration. It retries the network
// connection, including TLS, without limit, and returns any later error.
func (ch *controlClient) connect() (*controlStream, error) {
	conn, err := ch.dial()
	if err != nil {
		return nil, err
	}
	return ch.openStream(conn)
}

// openStream opens a stream on a network connection. A node that does not retry waits for the response
// headers before it sends anything.
func (ch *controlClient) openStream(conn net.Conn) (*controlStream, error) {
	ctx, cancel := context.WithCancel(ch.controller.ctx)
	s := &controlStream{
		ctx:      ctx,
		cancel:   cancel,
		conn:     conn,
		incoming: make(chan recvResult),
		outbox:   make(chan *controllerpb.ControlMessage, outboxSize),
	}
	err := s.open(ch.controller.node.options.DialOptions)
	if err == nil && !ch.controller.retries() {
		err = s.awaitHeaders()
	}
	if err != nil {
		s.close()
		return nil, err
	}
	s.tasks.Go(s.receive)
	return s, nil
}

// open creates a gRPC client on s.conn and opens the stream.
func (s *controlStream) open(options []grpc.DialOption) error {
	once := make(chan net.Conn, 1)
	once <- s.conn
	client, err := grpc.NewClient("passthrough:///control-plane", append([]grpc.DialOption{
		grpc.WithTransportCredentials(insecure.NewCredentials()), // any TLS is already set up on s.conn
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) {
			select {
			case conn := <-once:
				return conn, nil
			default:
				return nil, errors.New("the connection ended")
			}
		}),
		grpc.WithDisableServiceConfig(),
		grpc.WithDisableRetry(),
		grpc.WithStaticStreamWindowSize(windowSize),
		grpc.WithStaticConnWindowSize(windowSize),
		grpc.WithReadBufferSize(bufferSize),
	}, options...)...)
	if err != nil {
		return err
	}
	s.client = client
	s.stream, err = controllerpb.NewControllerServiceClient(client).OpenControlChannel(s.ctx)
	return err
}

func (s *controlStream) awaitHeaders() error {
	if header, err := s.stream.Header(); err != nil {
		return err
	} else if header == nil {
		// Header returned neither headers nor an error, so the stream ended with a status, which Recv returns.
		_, err := s.stream.Recv()
		return fmt.Errorf("no response headers: %w", err)
	}
	return nil
}

// dial repeats dialOnce without limit.
func (ch *controlClient) dial() (net.Conn, error) {
	for retry := uint64(1); ; retry++ {
		if conn, err := ch.dialOnce(); err == nil {
			return conn, nil
		}
		pause, _ := (Backoff{}).delayBefore(retry)
		if !sleep.For(ch.controller.ctx, pause) {
			return nil, ch.controller.ctx.Err()
		}
	}
}

// dialOnce connects to the first of the server's addresses that answers.
func (ch *controlClient) dialOnce() (conn net.Conn, err error) {
	for _, address := range ch.server {
		if conn, err = ch.dialAddress(address); err == nil {
			break
		}
		ch.controller.node.logger.Trace("control plane not reached", "address", address, "error", err)
	}
	return conn, err
}

func (ch *controlClient) dialAddress(address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ch.controller.ctx, cmp.Or(ch.controller.node.options.DialTimeout, dialTimeout))
	defer cancel()
	options := ch.controller.node.options
	dialer := options.Dialer
	if dialer == nil {
		dialer = func(ctx context.Context, address string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", address)
		}
	}
	conn, err := dialer(ctx, address)
	if err != nil {
		return nil, err
	}
	if conn = (powerLossConn{conn, &ch.controller.poweredOff}); options.TLS == nil {
		return conn, nil
	}
	config := options.TLS.Clone()
	config.NextProtos = []string{"h2"}
	if host, _, err := net.SplitHostPort(address); err == nil && config.ServerName == "" {
		config.ServerName = host
	}
	secured := tls.Client(conn, config)
	if err := secured.HandshakeContext(ctx); err != nil {
		conn.Close() //nolint:errcheck // the handshake's error counts
		return nil, err
	}
	return secured, nil
}

// useStream makes s the client's stream, and sends the registration on it. A node that does not retry
// sends its queued notices right behind that, without waiting for the response.
func (ch *controlClient) useStream(s *controlStream, registration *controllerpb.ControlMessage) {
	ch.controller.mu.Lock()
	first := []*controllerpb.ControlMessage{registration}
	ch.stream, ch.takesNotices = s, !ch.controller.retries()
	if ch.takesNotices {
		first, ch.controller.queuedNotices = append(first, ch.controller.queuedNotices...), nil
	}
	ch.controller.mu.Unlock()
	s.tasks.Go(func() { s.transmit(first) })
}

// closeStream ends the current stream, if any.
func (ch *controlClient) closeStream() {
	ch.controller.mu.Lock()
	s := ch.stream
	ch.stream, ch.takesNotices = nil, false
	ch.controller.mu.Unlock()
	if s != nil {
		s.close()
	}
}

func (ch *controlClient) currentStream() *controlStream {
	ch.controller.mu.Lock()
	defer ch.controller.mu.Unlock()
	return ch.stream
}

// cutStream breaks the network connection of the current stream.
func (ch *controlClient) cutStream() {
	if s := ch.currentStream(); s != nil {
		s.conn.Close() //nolint:errcheck // nothing is expected of it any more
	}
}

// close ends the stream and waits for its goroutines.
func (s *controlStream) close() {
	s.cancel()
	if s.client != nil {
		s.client.Close() //nolint:errcheck // the stream's end is all that is wanted
	}
	s.conn.Close() //nolint:errcheck // gRPC may not have taken it
	s.tasks.Wait()
}

// receive forwards the stream's messages to s.incoming, and at last the error that ends the stream.
func (s *controlStream) receive() {
	for {
		message, err := s.stream.Recv()
		select {
		case s.incoming <- recvResult{message, err}:
		case <-s.ctx.Done():
			return
		}
		if err != nil {
			return
		}
	}
}

// transmit sends the messages in first, and then each message that is put into the outbox, until the stream ends.
func (s *controlStream) transmit(first []*controllerpb.ControlMessage) {
	ended := s.stream.Context().Done()
	for _, message := range first {
		if s.stream.Send(message) != nil {
			return
		}
	}
	for {
		select {
		case message := <-s.outbox:
			if s.stream.Send(message) != nil {
				return
			}
		case <-ended:
			return
		}
	}
}

// send puts a message into the outbox, and blocks while that is full. A message for a stream that has
// ended is dropped.
func (s *controlStream) send(message *controllerpb.ControlMessage) {
	select {
	case s.outbox <- message:
	case <-s.stream.Context().Done():
	}
}

// trySend puts a message into the outbox without blocking, and reports whether it could.
func (s *controlStream) trySend(message *controllerpb.ControlMessage) bool {
	if s.stream.Context().Err() != nil {
		return false
	}
	select {
	case s.outbox <- message:
		return true
	default:
		return false
	}
}
