package inbound

import (
	"bufio"
	"crypto/tls"
	"net"
	"os"
	"sync"
)

// System calls take most of the time that a large message costs. Package tls makes one for each record
// of 16 KB, and returns one record from each read, which then costs a write to the node. So this file
// batches all records that are already available. It never waits for more.

// batchBytes is the most bytes that one system call reads from the socket.
const batchBytes = 64 << 10

// writeBuffers pools the buffers for writes in progress, so that an idle link needs none.
var writeBuffers = sync.Pool{New: func() any { return new([]byte) }}

// bufferedSocket is the connection below TLS. It buffers TLS records in both directions, to save system calls.
type bufferedSocket struct {
	net.Conn
	// reader buffers reads. It is nil until the neighbour is admitted, so that an unauthenticated
	// client costs no buffer.
	reader *bufio.Reader
	// readsBufferOnly makes Read fail instead of reading from the connection when the buffer is empty.
	// Only the reading goroutine uses it.
	readsBufferOnly bool

	// mu keeps written TLS records in order. Package tls may write a record of its own during a read.
	mu sync.Mutex
	// writeBuffer collects the TLS records of one batched write. It is nil between such writes.
	writeBuffer *[]byte
}

func (s *bufferedSocket) Read(p []byte) (int, error) {
	switch {
	case s.reader == nil:
		return s.Conn.Read(p)
	case s.readsBufferOnly && s.reader.Buffered() == 0:
		return 0, os.ErrDeadlineExceeded // Fake a timeout: unlike other errors, it lets package tls resume a partial record later.
	}
	return s.reader.Read(p)
}

func (s *bufferedSocket) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.writeBuffer == nil {
		return s.Conn.Write(p)
	}
	*s.writeBuffer = append(*s.writeBuffer, p...)
	return len(p), nil
}

func (s *bufferedSocket) startBuffering() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.writeBuffer = writeBuffers.Get().(*[]byte)
}

func (s *bufferedSocket) flush() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, err := s.Conn.Write(*s.writeBuffer)
	*s.writeBuffer = (*s.writeBuffer)[:0]
	writeBuffers.Put(s.writeBuffer)
	s.writeBuffer = nil
	return err
}

// batchedConn is a TLS connection that batches records into few system calls. One goroutine reads it,
// and one at a time writes.
type batchedConn struct {
	*tls.Conn
	socket *bufferedSocket
}

// newBatchedConn wraps a TLS connection whose handshake over the socket is complete.
func newBatchedConn(secured *tls.Conn, under *bufferedSocket) net.Conn {
	under.reader = bufio.NewReaderSize(under.Conn, batchBytes)
	return batchedConn{secured, under}
}

// Read returns as many buffered TLS records as fit into p. An error after the first record is ignored
// here: unless it is a timeout, package tls returns it again from the next call.
func (b batchedConn) Read(p []byte) (int, error) {
	n, err := b.Conn.Read(p)
	if err != nil {
		return n, err
	}
	b.socket.readsBufferOnly = true
	for more := n; more > 0 && n < len(p); n += more {
		more, _ = b.Conn.Read(p[n:])
	}
	b.socket.readsBufferOnly = false
	return n, nil
}

func (b batchedConn) Write(p []byte) (int, error) {
	b.socket.startBuffering()
	n, err := b.Conn.Write(p)
	if err := b.socket.flush(); err != nil {
		return 0, err
	}
	return n, err
}
