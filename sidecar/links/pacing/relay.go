package pacing

import (
	"net"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/internal/network/frames"
	"github.com/slim-cp/slim-cp/internal/sleep"
)

const (
	// readBytes is the size of a read from a fast sender, and slowReadBytes from any other. Slow reads
	// are smaller because no ping or window update gets to the site while one read's bytes are written
	// to it, which takes a second on 256 kbit/s.
	readBytes, slowReadBytes = 64 << 10, 32 << 10
	// writeTimeout ends a connection of which one side has stopped reading. The nodes' keepalives end
	// an idle one.
	writeTimeout = time.Minute
)

// Relay copies bytes both ways between a remote HTTP/2 client and the server in a node, and paces the
// client. It returns when either has ended, and the caller must then close both. LimitUnsent should
// have been called on the socket under remote. Each goroutine runs within runRecovering, which may
// recover its panic.
func Relay(remote, node net.Conn, runRecovering func(run func())) {
	s := &site{conn: remote, window: newWindow(), creditDue: make(chan struct{}, 1), writeLock: make(chan struct{}, 1)}
	done, ended := make(chan struct{}), make(chan struct{}, 1)
	defer close(done)
	for _, part := range []func(){
		func() { s.copyTo(node) },
		func() { s.copyFrom(node) },
		func() { s.windowUpdateLoop(done) },
	} {
		go runRecovering(func() {
			defer sleep.Wake(ended)
			part()
		})
	}
	<-ended
}

// site is the connection to the remote client.
type site struct {
	conn net.Conn
	// window paces what the site sends. creditDue is signalled when the window may have flow-control
	// credit to release.
	window    *window
	creditDue chan struct{}

	// writeLock is a semaphore that is held during a write, which may block on the network. It guards
	// atFrameBoundary.
	writeLock chan struct{}
	// atFrameBoundary is true if a frame can be inserted after the bytes written so far.
	atFrameBoundary bool
}

// copyTo copies the site's bytes to the node. It returns when a read or a write fails.
func (s *site) copyTo(node net.Conn) {
	scanner, buffer := frames.NewClientScanner(), make([]byte, readBytes)
	var recent deliveries
	for {
		n, err := s.conn.Read(buffer[:recent.readSize()])
		if writeAll(node, buffer[:n]) != nil || err != nil {
			return
		}
		recent.add(int64(n))
		if s.window.recordDelivery(countData(&scanner, buffer[:n])) {
			sleep.Wake(s.creditDue)
		}
	}
}

// countData returns how many of the next bytes use up flow-control credit.
func countData(scanner *frames.Scanner, p []byte) (bytes int64) {
	for len(p) > 0 {
		var piece frames.Piece
		piece, p = scanner.Next(p)
		if isBehindHeader := piece.Part == frames.Payload || piece.Part == frames.Padding; isBehindHeader && piece.Type == frames.Data {
			bytes += int64(len(piece.Bytes))
		}
	}
	return bytes
}

// copyFrom copies the node's bytes to the site, without the connection's window updates. It returns
// when a read or a write fails.
func (s *site) copyFrom(node net.Conn) {
	// The buffer has extra space in front, for the start of a frame that the filter has kept from the
	// last read, and at the end, for inserting a window update.
	buffer := make([]byte, updateBytes+readBytes, 2*updateBytes+readBytes)
	var updates windowUpdateFilter
	var recent deliveries
	for {
		n, err := node.Read(buffer[updateBytes:][:recent.readSize()])
		c := updates.scan(buffer[:0], buffer[updateBytes:][:n])
		s.window.withholdCredit(c.credit)
		if s.write(c.bytes, c.lastFrameBoundary) != nil || err != nil {
			return
		}
		recent.add(int64(n))
	}
}

// write writes p to the site. If flow-control credit is due to it, a window update is inserted into p
// at the offset boundary.
func (s *site) write(p []byte, boundary int) error {
	s.writeLock <- struct{}{}
	defer func() { <-s.writeLock }()
	if len(p) > 0 || boundary != noBoundary {
		s.atFrameBoundary = boundary == len(p)
	} else if s.atFrameBoundary {
		boundary = 0
	}
	if boundary != noBoundary {
		if credit := s.window.releaseDueCredit(); credit > 0 {
			p = slices.Insert(p, boundary, frames.AppendWindowUpdate(nil, 0, int(credit))...)
		}
	}
	return writeAll(s.conn, p)
}

func writeAll(conn net.Conn, p []byte) error {
	if len(p) == 0 {
		return nil
	}
	if err := conn.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return err
	}
	_, err := conn.Write(p)
	return err
}

// windowUpdateLoop sends window updates to the site while nothing else is being written to it. The
// goroutine that reads the site cannot send them: a node that cannot write may stop reading, and the
// two would deadlock.
func (s *site) windowUpdateLoop(done <-chan struct{}) {
	for {
		select {
		case <-done:
			return
		case <-s.creditDue:
			if s.write(nil, noBoundary) != nil {
				return
			}
		}
	}
}
