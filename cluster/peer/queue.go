package peer

import (
	"context"
	"net"
)

// Queue is a listener that hands out connections which were accepted elsewhere.
type Queue struct {
	ctx    context.Context
	cancel context.CancelFunc
	conns  chan net.Conn
	addr   net.Addr
}

// NewQueue returns a queue that buffers up to capacity connections. It is closed by Close, or when the
// context ends.
func NewQueue(ctx context.Context, addr net.Addr, capacity int) *Queue {
	life, end := context.WithCancel(ctx)
	return &Queue{ctx: life, cancel: end, conns: make(chan net.Conn, capacity), addr: addr}
}

// Put adds a connection, and blocks while the queue is full. It closes the connection if the queue is
// closed first.
func (q *Queue) Put(conn net.Conn) {
	select {
	case q.conns <- conn:
	case <-q.ctx.Done():
		_ = conn.Close()
	}
}

// Offer adds a connection without blocking. It closes the connection if the queue is full or closed.
func (q *Queue) Offer(conn net.Conn) {
	if q.ctx.Err() == nil {
		select {
		case q.conns <- conn:
			return
		default:
		}
	}
	_ = conn.Close()
}

// drain closes the connections that were never accepted. Nothing may be added any more.
func (q *Queue) drain() {
	for {
		select {
		case conn := <-q.conns:
			_ = conn.Close()
		default:
			return
		}
	}
}

// Accept implements net.Listener. It returns ErrClosed once the queue is closed.
func (q *Queue) Accept() (net.Conn, error) {
	select {
	case conn := <-q.conns:
		return conn, nil
	case <-q.ctx.Done():
		return nil, ErrClosed
	}
}

// Close closes the queue, which makes Accept return.
func (q *Queue) Close() error {
	q.cancel()
	return nil
}

// Addr implements net.Listener.
func (q *Queue) Addr() net.Addr { return q.addr }
