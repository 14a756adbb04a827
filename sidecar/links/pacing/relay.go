package pacing

import (
	"net"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/internal/network/frames"
	"github.com/slim-cp/slim-cp/internal/sleep"
)

const (
	// nodeWindow is the largest flow-control window that the local node gets. It limits the throughput
	// on no network, since credit reaches a node on this machine at once. Credit cannot be taken back,
	// so a larger window would only build a queue when a fast network slows down.
	nodeWindow = 256 << 10
	// readBytes is the size of a read from a fast sender, and slowReadBytes from any other. Slow reads
	// are smaller because the receiver gets no window update while one read's bytes are written to it,
	// which takes a second on 256 kbit/s.
	readBytes, slowReadBytes = 64 << 10, 32 << 10
	// writeTimeout ends a connection of which one side has stopped reading. The nodes' keepalives end
	// an idle one.
	writeTimeout = time.Minute
)

// Relay copies bytes both ways between a remote HTTP/2 client and the server in a node, and paces both.
// It returns when either has ended, and the caller must then close both. LimitUnsent should have been
// called on the socket under remote. Each goroutine runs within runRecovering, which may recover its
// panic.
func Relay(remote, node net.Conn, runRecovering func(run func())) {
	site, hub := newSide(remote, frames.MaxWindow), newSide(node, nodeWindow)
	done, ended := make(chan struct{}), make(chan struct{}, 1)
	defer close(done)
	for _, part := range []func(){
		func() { site.copyTo(hub, windowUpdateFilter{frames: frames.NewClientScanner()}) },
		func() { hub.copyTo(site, windowUpdateFilter{}) },
		func() { site.windowUpdateLoop(done) },
		func() { hub.windowUpdateLoop(done) },
	} {
		go runRecovering(func() {
			defer sleep.Wake(ended)
			part()
		})
	}
	<-ended
}

// side is one of the two connections that Relay copies between.
type side struct {
	conn net.Conn
	// window paces what this side sends. creditDue is signalled when the window may have flow-control
	// credit to release.
	window    *window
	creditDue chan struct{}

	// writeLock is a semaphore that is held during a write, which may block on the network. It guards
	// atFrameBoundary.
	writeLock chan struct{}
	// atFrameBoundary is true if a frame can be inserted after the bytes written so far.
	atFrameBoundary bool
}

func newSide(conn net.Conn, limit int64) *side {
	return &side{conn: conn, window: newWindow(limit), creditDue: make(chan struct{}, 1), writeLock: make(chan struct{}, 1)}
}

// copyTo copies this side's bytes to the other side, without the connection's window updates. It
// returns when a read or a write fails.
func (e *side) copyTo(other *side, updates windowUpdateFilter) {
	// The buffer has extra space in front, for the start of a frame that the filter has kept from the
	// last read, and at the end, for inserting a window update.
	buffer := make([]byte, updateBytes+readBytes, 2*updateBytes+readBytes)
	for {
		size := slowReadBytes
		if e.window.isSenderFast() {
			size = readBytes
		}
		n, err := e.conn.Read(buffer[updateBytes:][:size])
		c := updates.scan(buffer[:0], buffer[updateBytes:][:n])
		other.window.withholdCredit(c.credit)
		if other.write(c.bytes, c.lastFrameBoundary) != nil || err != nil {
			return
		}
		if e.window.recordDelivery(c.dataBytes) {
			sleep.Wake(e.creditDue)
		}
	}
}

// write writes p to this side. If flow-control credit is due to it, a window update is inserted into p
// at the offset boundary.
func (e *side) write(p []byte, boundary int) error {
	e.writeLock <- struct{}{}
	defer func() { <-e.writeLock }()
	if len(p) > 0 || boundary != noBoundary {
		e.atFrameBoundary = boundary == len(p)
	} else if e.atFrameBoundary {
		boundary = 0
	}
	if boundary != noBoundary {
		if credit := e.window.releaseDueCredit(); credit > 0 {
			p = slices.Insert(p, boundary, windowUpdateFrame(credit)...)
		}
	}
	if len(p) == 0 {
		return nil
	}
	if err := e.conn.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return err
	}
	_, err := e.conn.Write(p)
	return err
}

// windowUpdateLoop sends window updates to this side while nothing else is being written to it. The
// goroutine that reads this side cannot send them: a node that cannot write may stop reading, and the
// two would deadlock.
func (e *side) windowUpdateLoop(done <-chan struct{}) {
	for {
		select {
		case <-done:
			return
		case <-e.creditDue:
			if e.write(nil, noBoundary) != nil {
				return
			}
		}
	}
}
