package outbox

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/test/bufconn"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/network/frames"
	"github.com/slim-cp/slim-cp/sidecar/links/messages"
	"github.com/slim-cp/slim-cp/test/rig/linkwire"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

const (
	kB, MB = 1000, 1000_000
	// siteWindow is that of a real node.
	siteWindow = 2 << 20
)

// link plays the hub's node and a site around one outbox, in fake time. Both use another implementation
// of HTTP/2, and fail the test if the outbox breaks its rules.
type link struct {
	*Conn
	t      *testing.T
	socket net.Conn
	// toSite writes as the node, and toNode as the site.
	toSite, toNode *lockedFramer

	mu      sync.Mutex
	changed sync.Cond
	random  *rand.Rand
	// cut, if set, returns the size of the next frame, write or read, which is at most limit.
	cut func(limit int) int
	// nodeCredit is what the node may send on the connection and on the stream, and siteCredit what the site may get.
	nodeCredit, siteCredit [2]int
	// lineRate is in bytes a second, or 0 for no limit. A site that hangs returns no credit, and unread is what it owes.
	lineRate int
	hangs    bool
	unread   int
	sent     map[uint32][][]byte
	arrived  map[uint32][][]byte
	// arrivedAt has the time of each session's last message, and pingedAt that of the last ping.
	arrivedAt map[uint32]time.Time
	pingedAt  time.Time
	// hasEnded is true once the site has seen the stream's end, and err is why it reads no more.
	hasEnded bool
	err      error
}

type lockedFramer struct {
	*http2.Framer
	lock chan struct{}
}

func (f *lockedFramer) do(write func(*http2.Framer) error) {
	f.lock <- struct{}{}
	defer func() { <-f.lock }()
	_ = write(f.Framer) // It fails only when the link has ended.
}

// cutWriter splits each write as its link says.
type cutWriter struct {
	to   io.Writer
	link *link
}

func (w cutWriter) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		n, err := w.to.Write(rest[:w.link.size(len(rest))])
		if rest = rest[n:]; err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

func (l *link) size(limit int) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cut == nil {
		return limit
	}
	return l.cut(limit)
}

// open returns the link of a group that has no other.
func open(t *testing.T, pool *Pool, window int) *link {
	t.Helper()
	return openFor(t, pool, fmt.Sprint(lastGroup.Add(1)), window)
}

var lastGroup atomic.Int64

func openFor(t *testing.T, pool *Pool, group string, window int) *link {
	t.Helper()
	port := bufconn.Listen(1 << 19)
	accepted := make(chan net.Conn)
	go func() { accepted <- must.Value(port.Accept()) }()
	l := &link{
		Conn: pool.Wrap(must.Value(port.Dial()), group, func(run func()) { run() }), t: t, socket: <-accepted, random: rand.New(rand.NewPCG(1, 2)),
		nodeCredit: [2]int{frames.InitialWindow, frames.InitialWindow}, siteCredit: [2]int{frames.InitialWindow + siteWindow, window},
		sent: map[uint32][][]byte{}, arrived: map[uint32][][]byte{}, arrivedAt: map[uint32]time.Time{},
	}
	l.changed.L = &l.mu
	l.toSite = &lockedFramer{http2.NewFramer(cutWriter{l.socket, l}, nil), make(chan struct{}, 1)}
	l.toNode = &lockedFramer{http2.NewFramer(cutWriter{l.Conn, l}, nil), make(chan struct{}, 1)}
	t.Cleanup(func() {
		_ = l.Close()
		<-time.After(time.Hour) // The goroutines end with their next step.
	})
	go l.runNode()
	go l.runSite()
	must.Value(io.WriteString(l.Conn, http2.ClientPreface))
	headers := http2.HeadersFrameParam{StreamID: 1, BlockFragment: []byte{0x83}, EndHeaders: true}
	l.toNode.do(func(f *http2.Framer) error {
		setting := http2.Setting{ID: http2.SettingInitialWindowSize, Val: uint32(window)}
		return errors.Join(f.WriteSettings(setting), f.WriteWindowUpdate(0, siteWindow), f.WriteHeaders(headers))
	})
	l.toSite.do(func(f *http2.Framer) error { return errors.Join(f.WriteSettings(), f.WriteHeaders(headers)) })
	synctest.Wait()
	return l
}

// with changes the link under its lock.
func (l *link) with(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change()
	l.changed.Broadcast()
}

func (l *link) runNode() {
	defer l.with(func() { l.nodeCredit = [2]int{frames.MaxWindow, frames.MaxWindow} })
	_, _ = io.CopyN(io.Discard, l.socket, frames.PrefaceBytes)
	for reader := http2.NewFramer(nil, l.socket); ; {
		frame, err := reader.ReadFrame()
		switch frame := frame.(type) {
		case nil:
			if _, isBroken := errors.AsType[http2.ConnectionError](err); isBroken {
				l.t.Errorf("the node cannot read a frame: %v", err)
			}
			return
		case *http2.WindowUpdateFrame:
			l.with(func() { l.nodeCredit[frame.StreamID] += int(frame.Increment) })
		case *http2.SettingsFrame:
			if window, isSet := frame.Value(http2.SettingInitialWindowSize); isSet {
				l.with(func() { l.nodeCredit[1] += int(window) - frames.InitialWindow })
			}
		}
	}
}

// send writes a message as the node, as its credit allows. It returns how long the node has waited.
func (l *link) send(session uint32, size int) time.Duration { return l.sendAs("app", session, size) }

func (l *link) sendAs(sender string, session uint32, size int) time.Duration {
	began, name := time.Now(), fsm.Name{C0: "org", C1: "ns", C2: sender}.Wire()
	var message []byte
	l.with(func() {
		id := uint64(len(l.sent[session]))
		message = linkwire.Message{Kind: linkwire.Data, From: name, To: name, Session: uint64(session), ID: id, Bytes: size}.Encode()
		for i := len(message) - size; i < len(message); i += 61 {
			message[i] = byte(l.random.Uint32())
		}
		l.sent[session] = append(l.sent[session], message)
	})
	for len(message) > 0 {
		n := l.size(min(len(message), linkwire.MaxFrameBytes))
		l.with(func() {
			for min(l.nodeCredit[0], l.nodeCredit[1]) <= 0 {
				l.changed.Wait()
			}
			n = min(n, l.nodeCredit[0], l.nodeCredit[1])
			l.nodeCredit = [2]int{l.nodeCredit[0] - n, l.nodeCredit[1] - n}
		})
		l.toSite.do(func(f *http2.Framer) error { return f.WriteData(1, false, message[:n]) })
		message = message[n:]
	}
	return time.Since(began)
}

// pour sends messages at a rate in bytes a second, and returns the node's longest wait.
func (l *link) pour(session uint32, count, size, rate int) (longest time.Duration) {
	for range count {
		longest = max(longest, l.send(session, size))
		<-time.After(time.Duration(size) * time.Second / time.Duration(rate))
	}
	return longest
}

// line is what the site reads. After each read of the outbox it takes as long as the write to a line would.
type line struct {
	*link
	buffer, read []byte
}

func (l *line) Read(p []byte) (int, error) {
	if len(l.read) == 0 {
		n, err := l.Conn.Read(l.buffer[:frames.HeaderBytes+l.size(len(l.buffer)-frames.HeaderBytes)])
		if err != nil {
			return 0, err
		}
		l.read = l.buffer[:n]
		var rate int
		if l.with(func() { rate = l.lineRate }); rate > 0 {
			<-time.After(time.Duration(n) * time.Second / time.Duration(rate))
		}
	}
	n := copy(p, l.read)
	l.read = l.read[n:]
	return n, nil
}

func (l *link) runSite() {
	reader := http2.NewFramer(nil, &line{link: l, buffer: make([]byte, 32<<10)})
	reader.SetMaxReadFrameSize(linkwire.MaxFrameBytes)
	var stream []byte
	for {
		frame, err := reader.ReadFrame()
		if err != nil {
			l.with(func() { l.err = err })
			return
		}
		l.with(func() {
			switch frame := frame.(type) {
			case *http2.PingFrame:
				l.pingedAt = time.Now()
			case *http2.HeadersFrame:
				l.hasEnded = frame.StreamEnded()
			case *http2.DataFrame:
				stream = l.receive(append(stream, frame.Data()...), len(frame.Data()))
			}
		})
		l.returnCredit()
	}
}

// receive takes the whole messages from a stream that has grown by size bytes, and returns the rest.
func (l *link) receive(stream []byte, size int) []byte {
	l.siteCredit, l.unread = [2]int{l.siteCredit[0] - size, l.siteCredit[1] - size}, l.unread+size
	if min(l.siteCredit[0], l.siteCredit[1]) < 0 || l.hasEnded {
		l.t.Errorf("the site gets data with the credit %v; its stream has ended: %t", l.siteCredit, l.hasEnded)
	}
	for len(stream) >= messages.PrefixBytes {
		end := messages.PrefixBytes + int(binary.BigEndian.Uint32(stream[1:]))
		if end > len(stream) {
			break
		}
		p, _ := messages.ReadPublication(stream[:end])
		l.arrived[p.SessionID], l.arrivedAt[p.SessionID] = append(l.arrived[p.SessionID], stream[:end]), time.Now()
		stream = stream[end:]
	}
	return stream
}

// returnCredit does so as a node does: once the site has taken half as much as the sender has left.
func (l *link) returnCredit() {
	var credit int
	l.with(func() {
		if !l.hangs && l.unread >= l.siteCredit[1]/2 {
			credit, l.unread = l.unread, 0
			l.siteCredit = [2]int{l.siteCredit[0] + credit, l.siteCredit[1] + credit}
		}
	})
	if credit > 0 {
		l.toNode.do(func(f *http2.Framer) error {
			return errors.Join(f.WriteWindowUpdate(0, uint32(credit)), f.WriteWindowUpdate(1, uint32(credit)))
		})
	}
}

func (l *link) setHanging(hangs bool) {
	l.with(func() { l.hangs = hangs })
	l.returnCredit()
}

// missing lets the site take all that waits, and returns how many messages each session lacks. It fails
// the test unless the others have arrived whole, once and in order, and the outbox reports the rest as dropped.
func (l *link) missing() map[uint32]int {
	l.t.Helper()
	l.with(func() { l.lineRate = 0 })
	l.setHanging(false)
	<-time.After(time.Hour)
	state, missing, total := l.State(), map[uint32]int{}, 0
	l.mu.Lock()
	defer l.mu.Unlock()
	for session, sent := range l.sent {
		arrived := l.arrived[session]
		for _, message := range sent {
			if len(arrived) > 0 && bytes.Equal(arrived[0], message) {
				arrived = arrived[1:]
			} else {
				missing[session], total = missing[session]+1, total+1
			}
		}
		if len(arrived) > 0 {
			l.t.Errorf("session %d has %d messages that are changed, repeated or out of order", session, len(arrived))
		}
	}
	if state != (State{Dropped: uint64(total)}) || l.err != nil {
		l.t.Errorf("%d messages are missing, the outbox has %+v, and the link's error is %v", total, state, l.err)
	}
	return missing
}

func withLink(t *testing.T, play func(*testing.T, *link)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { play(t, open(t, NewPool(0), siteWindow)) })
}
