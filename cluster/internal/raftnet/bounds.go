package raftnet

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/propose"
	"github.com/slim-cp/slim-cp/cluster/internal/raftlog"
)

// The Raft library's decoder trusts the sizes that a message declares, and an empty log entry has one
// byte on the wire but a hundred in memory. So each Raft message is scanned before it is decoded, and
// the decoder gets only messages within these limits.
const (
	// maxStampBytes is how many bytes the proposer adds to a command: the time, the seed, and the
	// command's length in the entry.
	maxStampBytes = 64
	// maxEntryDataBytes is the maximum size of a log entry's data.
	maxEntryDataBytes = propose.MaxEntryBytes + propose.MaxFilledInBytes + propose.MaxEntryCommands*maxStampBytes
	// maxAppendBytes limits the size of an AppendEntries request: the entries that limitEntries lets
	// through, and the other fields. A single entry is shorter than maxSentAppendBytes.
	maxAppendBytes = maxSentAppendBytes + maxRaftBytes
	// maxAppendValues limits the MessagePack values in an AppendEntries request. Each entry is a map of
	// six fields.
	maxAppendValues = MaxAppendEntries*16 + maxRaftValues
	// maxRaftBytes and maxRaftValues limit the bytes and the MessagePack values of all other requests.
	// Their only long field is the list of members.
	maxRaftBytes  = 1 << 20
	maxRaftValues = 64
	// maxAnswerBytes limits the size of a response or an error. Neither contains a list.
	maxAnswerBytes = 64 << 10
	// maxRaftDepth limits the nesting of maps and lists. The fields of an entry in a request are at depth 3.
	maxRaftDepth = 8
	// maxUnansweredBytes limits the bytes of one caller's unanswered requests, over all its
	// connections. A leader sends one request at a time to each follower, but repeats it on a new
	// connection after Timeout. So a follower whose disk stalls may hold one on each connection.
	maxUnansweredBytes = maxRaftConns * maxAppendBytes

	// maxSentAppendBytes limits the entries that this replica sends in one request, though one entry is
	// always sent. A request has to be sent, stored and answered within Timeout. The version
	// before must accept what this one sends, so raise maxAppendBytes one release earlier.
	maxSentAppendBytes = 4 << 20
)

// The request types, with the numbers that the library uses on the wire.
const (
	requestAppendEntries byte = iota
	requestVote
	requestInstallSnapshot
	requestTimeoutNow
	requestPreVote
)

// errOutOfBounds is the error for a Raft message that no replica would send.
var errOutOfBounds = errors.New("message out of bounds")

// messageScanner checks the sizes of the messages on a Raft connection without decoding them. Messages
// are MessagePack. A request follows a type byte, and a snapshot's data follows its InstallSnapshot
// request.
type messageScanner struct {
	scansAnswers bool // the connection carries responses, not requests
	// totalBytes is the size of all messages so far, without snapshot data.
	totalBytes int

	requestType                   byte
	inMessage                     bool
	snapshotAnnounced             bool // an InstallSnapshot request was scanned; no message may follow its data
	messageBytes, maxMessageBytes int  // the current message's size so far, and its limit
	valuesLeftInMessage           int  // how many more values the current message may have
	snapshotBytesLeft             uint64

	// valuesLeftByDepth has, for each open map or list, how many of its values are still to come.
	valuesLeftByDepth [maxRaftDepth]uint64
	depth             int

	valueHeader     [9]byte // the MessagePack header of the current value
	headerLen       int
	fullHeaderLen   int
	bodyBytesLeft   uint64 // how much of the current value's body is still to come
	capturingKey    bool   // the current value is a key of an InstallSnapshot request
	capturedKey     []byte
	isSnapshotSize  bool // the current value is the size of the snapshot
	sawSnapshotSize bool
}

// scan checks bytes that were read, and returns how many it has consumed. It stops after a request that
// announces a snapshot. After an error none of the bytes may be decoded.
func (m *messageScanner) scan(p []byte) (consumed int, err error) {
	all, announced := len(p), m.snapshotAnnounced
	for len(p) > 0 && m.snapshotAnnounced == announced {
		switch {
		case m.snapshotBytesLeft > 0 && !m.inMessage:
			n := min(m.snapshotBytesLeft, uint64(len(p)))
			m.snapshotBytesLeft -= n
			p = p[n:]
		case !m.inMessage:
			n, err := m.beginMessage(p[0])
			if err != nil {
				return 0, err
			}
			p = p[n:]
		case m.bodyBytesLeft > 0:
			n := min(m.bodyBytesLeft, uint64(len(p)))
			if m.capturingKey {
				m.capturedKey = append(m.capturedKey, p[:n]...)
			}
			m.bodyBytesLeft -= n
			p = p[n:]
			if err := m.countBytes(int(n)); err != nil {
				return 0, err
			}
			if m.bodyBytesLeft == 0 {
				m.endValue()
			}
		default:
			m.valueHeader[m.headerLen] = p[0]
			m.headerLen++
			p = p[1:]
			if err := m.countBytes(1); err != nil {
				return 0, err
			}
			if err := m.onHeaderByte(); err != nil {
				return 0, err
			}
		}
	}
	return all - len(p), nil
}

// beginMessage starts a message, and returns how many bytes its type takes: 1 for a request, 0 for a response.
func (m *messageScanner) beginMessage(first byte) (typeBytes int, err error) {
	if m.snapshotAnnounced {
		return 0, fmt.Errorf("%w: there is more behind a snapshot", errOutOfBounds)
	}
	m.inMessage, m.depth, m.messageBytes = true, 0, 0
	m.maxMessageBytes, m.valuesLeftInMessage = maxAnswerBytes, maxRaftValues-1
	if m.scansAnswers {
		return 0, nil
	}
	m.maxMessageBytes = maxRaftBytes
	switch m.requestType = first; first {
	case requestAppendEntries:
		m.maxMessageBytes, m.valuesLeftInMessage = maxAppendBytes, maxAppendValues-1
	case requestInstallSnapshot:
		m.sawSnapshotSize = false
	case requestVote, requestTimeoutNow, requestPreVote:
	default:
		return 0, fmt.Errorf("%w: no request has number %d", errOutOfBounds, first)
	}
	return 1, nil
}

func (m *messageScanner) countBytes(bytes int) error {
	m.totalBytes += bytes
	if m.messageBytes += bytes; m.messageBytes > m.maxMessageBytes {
		return fmt.Errorf("%w: more than %d bytes", errOutOfBounds, m.maxMessageBytes)
	}
	return nil
}

// onHeaderByte is called after each byte of a MessagePack value's header. Once the header is complete,
// it begins the value.
func (m *messageScanner) onHeaderByte() error {
	b := m.valueHeader[0]
	if m.headerLen == 1 {
		m.fullHeaderLen = 1 + extraHeaderBytes(b)
		if b == 0xc1 || !m.scansAnswers && m.depth == 0 && !isMap(b) {
			return fmt.Errorf("%w: a value begins with %#x", errOutOfBounds, b)
		}
	}
	if m.headerLen < m.fullHeaderLen {
		return nil
	}
	m.headerLen = 0
	var number uint64
	for _, more := range m.valueHeader[1:m.fullHeaderLen] { // big-endian
		number = number<<8 | uint64(more)
	}
	if m.requestType == requestInstallSnapshot && !m.scansAnswers && m.depth == 1 {
		if err := m.scanSnapshotField(b, number); err != nil {
			return err
		}
	}
	return m.beginValue(b, number)
}

// scanSnapshotField inspects a top-level key or value of an InstallSnapshot request, to find the snapshot's size.
func (m *messageScanner) scanSnapshotField(b byte, number uint64) error {
	if m.valuesLeftByDepth[0]%2 == 0 {
		if m.capturingKey = isString(b); !m.capturingKey {
			return fmt.Errorf("%w: a key begins with %#x", errOutOfBounds, b)
		}
		m.capturedKey = m.capturedKey[:0]
		return nil
	}
	if m.isSnapshotSize = string(m.capturedKey) == "Size"; !m.isSnapshotSize {
		return nil
	}
	signed := b >= 0xd0 && b <= 0xd3
	switch {
	case m.sawSnapshotSize:
		return fmt.Errorf("%w: a snapshot has two sizes", errOutOfBounds)
	case b < 0x80:
		number = uint64(b)
	case b < 0xcc || b > 0xd3 || number > maxSnapshotBytes, // not an integer, negative, or above the limit for a snapshot
		signed && m.valueHeader[1] >= 0x80:
		return fmt.Errorf("%w: the size of a snapshot", errOutOfBounds)
	}
	m.sawSnapshotSize, m.snapshotBytesLeft = true, number
	return nil
}

// beginValue checks a value's complete header against the limits, and sets up the scan of its body or
// its nested values.
func (m *messageScanner) beginValue(b byte, number uint64) error {
	values := uint64(0)
	container := true
	switch {
	case b >= 0x80 && b <= 0x8f:
		values = 2 * uint64(b&0x0f)
	case b >= 0x90 && b <= 0x9f:
		values = uint64(b & 0x0f)
	case b == 0xdc || b == 0xdd:
		values = number
	case b == 0xde || b == 0xdf:
		values = 2 * number
	default:
		container = false
		m.bodyBytesLeft = bodyLength(b, number)
	}
	if m.bodyBytesLeft > maxEntryDataBytes && m.requestType == requestAppendEntries && !m.scansAnswers {
		return fmt.Errorf("%w: %d bytes in one piece, at most %d are accepted", errOutOfBounds, m.bodyBytesLeft, maxEntryDataBytes)
	}
	if m.bodyBytesLeft > uint64(m.maxMessageBytes-m.messageBytes) {
		return fmt.Errorf("%w: %d bytes in one piece", errOutOfBounds, m.bodyBytesLeft)
	}
	if values > uint64(m.valuesLeftInMessage) {
		return fmt.Errorf("%w: too many values", errOutOfBounds)
	}
	m.valuesLeftInMessage -= int(values)
	if container && values > 0 {
		if m.depth == maxRaftDepth {
			return fmt.Errorf("%w: more than %d levels", errOutOfBounds, maxRaftDepth)
		}
		m.valuesLeftByDepth[m.depth] = values
		m.depth++
		return nil
	}
	if m.bodyBytesLeft == 0 {
		m.endValue()
	}
	return nil
}

// endValue ends the current value, and every container or message of which it was the last value.
func (m *messageScanner) endValue() {
	m.capturingKey = false
	for m.depth > 0 {
		if m.valuesLeftByDepth[m.depth-1]--; m.valuesLeftByDepth[m.depth-1] > 0 {
			return
		}
		m.depth--
	}
	m.inMessage = false
	m.snapshotAnnounced = !m.scansAnswers && m.requestType == requestInstallSnapshot
}

// extraHeaderBytes returns how many more bytes a MessagePack header has after its first byte, b.
func extraHeaderBytes(b byte) int {
	switch b {
	case 0xc4, 0xc7, 0xcc, 0xd0, 0xd9:
		return 1
	case 0xc5, 0xc8, 0xcd, 0xd1, 0xda, 0xdc, 0xde:
		return 2
	case 0xc6, 0xc9, 0xce, 0xd2, 0xdb, 0xdd, 0xdf:
		return 4
	case 0xcf, 0xd3:
		return 8
	}
	return 0
}

// bodyLength returns how many bytes follow the header of a MessagePack value that is not a map or a list.
func bodyLength(b byte, number uint64) uint64 {
	switch {
	case b >= 0xa0 && b <= 0xbf:
		return uint64(b & 0x1f)
	case b >= 0xc4 && b <= 0xc6, b >= 0xd9 && b <= 0xdb:
		return number
	case b >= 0xc7 && b <= 0xc9: // a MessagePack extension, with one more byte for its type
		return number + 1
	case b == 0xca:
		return 4
	case b == 0xcb:
		return 8
	case b >= 0xd4 && b <= 0xd8:
		return 1 + 1<<(b-0xd4)
	}
	return 0
}

func isMap(b byte) bool { return b >= 0x80 && b <= 0x8f || b == 0xde || b == 0xdf }

func isString(b byte) bool { return b >= 0xa0 && b <= 0xbf || b >= 0xd9 && b <= 0xdb }

// boundedConn is a Raft connection that lets only messages within the limits reach the library's decoder.
type boundedConn struct {
	net.Conn
	scanner               messageScanner
	onViolation           func(error)
	callerUnansweredBytes *atomic.Int64 // bytes of unanswered requests on all the caller's connections; nil: not counted
	violation             error         // the first violation, which all later reads return
	unscanned             []byte        // read, but not scanned yet
	// forceEOF makes Read return io.EOF. It is set when an InstallSnapshot request was refused, since
	// nobody will read the snapshot that follows it.
	forceEOF atomic.Bool

	mu           sync.Mutex
	closed       bool
	chargedBytes int
}

// boundRequests wraps an accepted connection, and limits the caller's requests. Members and non-members
// have the same limits.
func boundRequests(conn net.Conn, callerBytes *atomic.Int64, refused func(error)) *boundedConn {
	return &boundedConn{Conn: conn, callerUnansweredBytes: callerBytes, onViolation: refused}
}

// boundAnswers wraps a connection that this replica has dialled, and limits the responses.
func boundAnswers(conn net.Conn, refused func(error)) *boundedConn {
	return &boundedConn{Conn: conn, onViolation: refused, scanner: messageScanner{scansAnswers: true}}
}

// Read implements net.Conn. It never returns snapshot data together with the request that announces it.
// If that request is refused, the library then has no buffered bytes that it could mistake for the next
// request.
func (c *boundedConn) Read(p []byte) (int, error) {
	if c.violation != nil {
		return 0, c.violation
	}
	if c.forceEOF.Load() {
		return 0, io.EOF
	}
	n, err := copy(p, c.unscanned), error(nil)
	if n > 0 {
		c.unscanned = c.unscanned[n:]
	} else {
		n, err = c.Conn.Read(p)
	}
	before := c.scanner.totalBytes
	measured, problem := c.scanner.scan(p[:n])
	if c.violation = problem; c.violation == nil && !c.chargeUnanswered(c.scanner.totalBytes-before) {
		c.violation = fmt.Errorf("%w: more than %d bytes without an answer", errOutOfBounds, maxUnansweredBytes)
	}
	if c.violation != nil {
		c.onViolation(c.violation)
		return 0, c.violation
	}
	if measured < n {
		c.unscanned = append(bytes.Clone(p[measured:n]), c.unscanned...)
		err = nil // return the scanned bytes first; a later read gets the error again
	}
	return measured, err
}

// Write implements net.Conn. Writing a response subtracts the request from the caller's unanswered
// bytes, since the Raft library answers a request only when it is done with it.
func (c *boundedConn) Write(p []byte) (int, error) {
	c.releaseCharge(false)
	return c.Conn.Write(p)
}

// Close implements net.Conn.
func (c *boundedConn) Close() error {
	c.releaseCharge(true)
	return c.Conn.Close()
}

// chargeUnanswered adds bytes to the caller's unanswered total, and reports whether the total is within maxUnansweredBytes.
func (c *boundedConn) chargeUnanswered(bytes int) bool {
	if c.callerUnansweredBytes == nil {
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return true // do not count them: nobody decodes the bytes of a closed connection
	}
	c.chargedBytes += bytes
	return c.callerUnansweredBytes.Add(int64(bytes)) <= maxUnansweredBytes
}

func (c *boundedConn) releaseCharge(closed bool) {
	if c.callerUnansweredBytes == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = c.closed || closed
	c.callerUnansweredBytes.Add(-int64(c.chargedBytes))
	c.chargedBytes = 0
}

// limitEntries returns the leading entries that fit into maxSentAppendBytes, and at least one.
// Truncating a request is safe, since the library continues after the last entry that it finds in the
// accepted request.
func limitEntries(entries []*raft.Log) []*raft.Log {
	sum := 0
	for i, entry := range entries {
		if sum += len(entry.Data) + raftlog.EntryOverheadBytes; sum > maxSentAppendBytes && i > 0 {
			return entries[:i]
		}
	}
	return entries
}
