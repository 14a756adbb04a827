package peer

import (
	"context"
	"net"
)

// Queue is a listener that hands out connections which were accepted elsewhere.
type Queue struct {
	life  context.Context
	end   context.CancelFunc
	conns chan net.Conn
	addr  net.Addr
}

// NewQueue returns a queue with room for so many connections. It also ends with the context.
func NewQueue(ctx context.Context, addr net.Addr, room int) *Queue {
	life, end := context.WithCancel(ctx)
	return &Queue{life: life, end: end, conns: make(chan net.Conn, room), addr: addr}
}

// Put waits for room. It closes the connection if the queue ends first.
func (q *Queue) Put(conn net.Conn) {
	select {
	case q.conns <- conn:
	case <-q.life.Done():
		_ = conn.Close()
	}
}

// Offer closes the connection if there is no room, or the queue has ended.
func (q *Queue) Offer(conn net.Conn) {
	if q.life.Err() == nil {
		select {
		case q.conns <- conn:
			return
		default:
		}
	}
	_ = conn.Close()
}

// drain closes what nobody took. Nothing is put any more.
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

// Accept implements net.Listener. Its error is ErrClosed.
func (q *Queue) Accept() (net.Conn, error) {
	select {
	case conn := <-q.conns:
		return conn, nil
	case <-q.life.Done():
		return nil, ErrClosed
	}
}

// Close ends Accept.
func (q *Queue) Close() error {
	q.end()
	return nil
}

// Addr implements net.Listener.
func (q *Queue) Addr() net.Addr { return q.addr }
