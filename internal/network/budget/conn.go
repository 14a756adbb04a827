package budget

import (
	"context"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"
)

// Conn is a connection that is tracked by a Connections. The address that RemoteAddr returns points
// back to the Conn, so that gRPC handlers can find it.
type Conn struct {
	net.Conn
	tracker              *Connections
	closeOnce            sync.Once
	closed               chan struct{}
	registeredCh         chan struct{} // closed when a node first registers on the connection
	hostKey              func() string
	acquireHostShareOnce func() error // calls acquireHostShare once, and caches its result

	// The fields below are guarded by tracker.mu.
	lastActiveAt     time.Time // when it was opened, or a stream last began or ended
	everHadStream    bool      // true once it has had a stream
	activeStreams    int       // calls of MarkInUse that are not yet released
	registered       bool
	bytesRead        int // counted only until a node registers
	chargedBytes     int // the part of bytesRead that counts towards tracker.maxUnregisteredBytes
	releaseHostShare func()
}

// Addr is the remote address of a Conn.
type Addr struct {
	net.Addr
	conn *Conn
}

// RemoteAddr returns an Addr, which gRPC hands to interceptors and handlers.
func (c *Conn) RemoteAddr() net.Addr { return Addr{Addr: c.Conn.RemoteAddr(), conn: c} }

// Close implements net.Conn.
func (c *Conn) Close() error {
	err := net.ErrClosed
	c.closeOnce.Do(func() {
		close(c.closed)
		err = c.Conn.Close()
		c.tracker.remove(c)
	})
	return err
}

// Read implements net.Conn. Until a node has registered, it fails if this connection has sent too many
// bytes, and blocks while all unregistered connections together are at their byte limit.
func (c *Conn) Read(p []byte) (int, error) {
	select {
	case <-c.registeredCh:
		return c.Conn.Read(p)
	default:
	}
	if err := c.acquireHostShareOnce(); err != nil {
		return 0, err
	}
	if c.tracker.maxUnregisteredBytes == 0 {
		return c.Conn.Read(p)
	}
	if err := c.waitForReadQuota(); err != nil {
		return 0, err
	}
	n, err := c.Conn.Read(p)
	c.chargeBytes(n)
	return n, err
}

// waitForReadQuota blocks while the byte limit that all unregistered connections share keeps this
// connection from reading. It fails if the connection has exceeded MaxBeforeRegistration, or is closed.
func (c *Conn) waitForReadQuota() error {
	for delayed := false; ; delayed = true {
		c.tracker.mu.Lock()
		freed, over := c.tracker.capacityFreed, c.bytesRead > MaxBeforeRegistration && !c.registered
		wait := !c.registered && c.bytesRead >= unchargedBytes && c.tracker.unregisteredBytes >= c.tracker.maxUnregisteredBytes
		if over {
			c.tracker.counters.TooMuch++
		} else if wait && !delayed {
			c.tracker.counters.Held++
		}
		c.tracker.mu.Unlock()
		switch {
		case over:
			return errTooManyBytes
		case !wait:
			return nil
		}
		select {
		case <-freed:
		case <-c.registeredCh:
		case <-c.closed:
			return net.ErrClosed
		}
	}
}

// chargeBytes counts bytes that an unregistered connection made this process buffer, and reports whether the
// connection is still within MaxBeforeRegistration.
func (c *Conn) chargeBytes(bytes int) bool {
	c.tracker.mu.Lock()
	defer c.tracker.mu.Unlock()
	if _, open := c.tracker.open[c]; c.registered || !open {
		return true // a read may return after the connection was closed
	}
	c.bytesRead += bytes
	if beyond := c.bytesRead - unchargedBytes; beyond > c.chargedBytes {
		c.tracker.unregisteredBytes += beyond - c.chargedBytes
		c.chargedBytes = beyond
	}
	return c.bytesRead <= MaxBeforeRegistration
}

// markRegistered lifts the byte limits and the idle timeout of a connection, because a node has registered on it.
func (c *Conn) markRegistered() {
	c.tracker.mu.Lock()
	defer c.tracker.mu.Unlock()
	if c.registered {
		return
	}
	c.registered = true
	c.tracker.releaseChargedBytes(c)
	c.tracker.wakeWaiters()
	close(c.registeredCh)
}

// addActiveStreams adjusts the number of long-lived streams, which keep the connection from counting as idle.
func (c *Conn) addActiveStreams(streams int) {
	c.tracker.mu.Lock()
	defer c.tracker.mu.Unlock()
	c.activeStreams += streams
	c.lastActiveAt = time.Now()
}

// MarkInUse marks the connection as in use, so that it is not closed as idle until release is called.
// Servers that do not use gRPC call this method; gRPC handlers call the function MarkInUse.
func (c *Conn) MarkInUse() (release func()) {
	c.tracker.mu.Lock()
	c.everHadStream = true
	c.tracker.mu.Unlock()
	c.addActiveStreams(1)
	return func() { c.addActiveStreams(-1) }
}

// RemoteAddr returns the network address inside an Addr. Any other address is returned unchanged.
func RemoteAddr(addr net.Addr) net.Addr {
	if counted, ok := addr.(Addr); ok {
		return counted.Addr
	}
	return addr
}

// connOf returns the connection of a gRPC call, or nil if that connection is not tracked.
func connOf(ctx context.Context) *Conn {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return nil
	}
	addr, _ := p.Addr.(Addr)
	return addr.conn
}

// MarkInUse marks the connection of a gRPC call as in use, so that it is not closed as idle until release is called.
func MarkInUse(ctx context.Context) (release func()) {
	conn := connOf(ctx)
	if conn == nil {
		return func() {}
	}
	conn.addActiveStreams(1)
	return func() { conn.addActiveStreams(-1) }
}

// HoldStream is a stream interceptor that marks the connection as in use for as long as the stream lasts.
func HoldStream(server any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	defer MarkInUse(stream.Context())()
	return handle(server, stream)
}

// Registered records that a node has registered on the connection of a gRPC call. That lifts the
// connection's byte limits and idle timeout.
func Registered(ctx context.Context) {
	if conn := connOf(ctx); conn != nil {
		conn.markRegistered()
	}
}

// streamCost is the memory of a stream without its headers, and headerCost the overhead of one header
// name or value, both in bytes.
const (
	streamCost = 1 << 10
	headerCost = 32
)

// Opened is the callback for grpc.InTapHandle. It records that a stream was opened on the connection,
// and counts the memory of the stream and its headers towards the connection's byte limits.
func Opened(ctx context.Context, info *tap.Info) (context.Context, error) {
	conn := connOf(ctx)
	if conn == nil {
		return ctx, nil
	}
	conn.tracker.mu.Lock()
	conn.everHadStream, conn.lastActiveAt = true, time.Now()
	conn.tracker.mu.Unlock()
	if conn.tracker.maxUnregisteredBytes > 0 && !conn.chargeBytes(streamCost+headersSize(info.Header)) {
		return nil, status.Error(codes.ResourceExhausted, "too much was sent before a registration")
	}
	return ctx, nil
}

func headersSize(headers metadata.MD) int {
	size := 0
	for name, values := range headers {
		size += len(name) + headerCost
		for _, value := range values {
			size += len(value) + headerCost
		}
	}
	return size
}

// SmallReadBuffer shrinks gRPC's read buffer to 1 KiB, so that a connection that sends nothing is
// cheap. By default gRPC allocates 32 KiB before the first byte. Long frames bypass the buffer.
func SmallReadBuffer() grpc.ServerOption { return grpc.ReadBufferSize(1 << 10) }
