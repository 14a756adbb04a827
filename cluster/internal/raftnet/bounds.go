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
	"github.com/slim-cp/slim-cp/cluster/raftlog"
)

// The library's decoder believes what a message says of its own size: an empty entry
// has one byte on the wire and a hundred in memory. So each message of Raft is measured
// on its way to the decoder, which gets only what is within these bounds.
const (
	// maxStampBytes is what the proposer adds to a command: time and seed, and its
	// length in the entry.
	maxStampBytes = 64
	// maxEntryData is the longest data of an entry of the log.
	maxEntryData = propose.MaxEntryBytes + propose.MaxFillBytes + propose.MaxEntryCommands*maxStampBytes
	// maxAppendBytes bounds a request to append entries. Replicas send at most
	// sentAppendBytes and one entry; earlier versions sent MaxAppendEntries of any
	// length.
	maxAppendBytes = MaxAppendEntries*(maxEntryData+raftlog.EntryOverheadBytes) + maxRaftBytes
	// maxNonMemberAppendBytes bounds one of a caller that was no member when it connected.
	// Each of its connections may hold so much, and it may give itself any number of ids.
	maxNonMemberAppendBytes = 16 << 20
	// maxAppendValues bounds its values: an entry is a map of six fields.
	maxAppendValues = MaxAppendEntries*16 + maxRaftValues
	// maxRaftBytes and maxRaftValues bound all other requests: what is long in them
	// is the list of members.
	maxRaftBytes  = 1 << 20
	maxRaftValues = 64
	// maxAnswerBytes bounds an error, and an answer: neither holds a list.
	maxAnswerBytes = 64 << 10
	// maxRaftDepth bounds maps and lists in each other. A field of an entry of a
	// request is in the third.
	maxRaftDepth = 8
	// maxCallerBytes bounds the requests of one caller that are not answered yet, over
	// all of its connections. A leader sends one at a time to each follower; of an
	// earlier one its end may not be known yet.
	maxCallerBytes = 2 * maxAppendBytes

	// sentAppendBytes of entries are sent in one request, or one entry: a request has
	// to be sent, stored and answered within Timeout.
	sentAppendBytes = 4 << 20
)

// The library's requests, as it numbers them.
const (
	requestAppendEntries byte = iota
	requestVote
	requestInstallSnapshot
	requestTimeoutNow
	requestPreVote
)

// errTooLong: a message of Raft that no replica sends.
var errTooLong = errors.New("message out of bounds")

// raftMessages follows the messages on a connection of Raft: MessagePack, a request
// behind a byte that names it, a snapshot behind the request that announces it.
type raftMessages struct {
	answers   bool // there are answers on the connection, instead of requests
	nonMember bool // the caller is no member
	// counted are the bytes of all messages so far, without snapshots.
	counted int

	request     byte
	inMessage   bool
	last        bool // a snapshot was announced: nothing follows it
	bytes, most int  // of this message
	values      int  // that it may still have
	snapshot    uint64

	// The containers around the next value, by how many values each still holds.
	left  [maxRaftDepth]uint64
	depth int

	header     [9]byte // of a value
	headerLen  int
	headerWant int
	body       uint64 // bytes of the value that are left
	capture    bool   // the body is a key of a request for a snapshot
	key        []byte
	isSize     bool // the next value is the size of the snapshot
	sized      bool
}

// next measures what was read, up to the end of a request that announces a snapshot,
// and says how much that was. An error means that nothing of it may be decoded.
func (m *raftMessages) next(p []byte) (measured int, err error) {
	all, announced := len(p), m.last
	for len(p) > 0 && m.last == announced {
		switch {
		case m.snapshot > 0 && !m.inMessage:
			n := min(m.snapshot, uint64(len(p)))
			m.snapshot -= n
			p = p[n:]
		case !m.inMessage:
			n, err := m.begin(p[0])
			if err != nil {
				return 0, err
			}
			p = p[n:]
		case m.body > 0:
			n := min(m.body, uint64(len(p)))
			if m.capture {
				m.key = append(m.key, p[:n]...)
			}
			m.body -= n
			p = p[n:]
			if err := m.count(int(n)); err != nil {
				return 0, err
			}
			if m.body == 0 {
				m.endValue()
			}
		default:
			m.header[m.headerLen] = p[0]
			m.headerLen++
			p = p[1:]
			if err := m.count(1); err != nil {
				return 0, err
			}
			if err := m.inHeader(); err != nil {
				return 0, err
			}
		}
	}
	return all - len(p), nil
}

// begin starts a message, and says how many bytes name it.
func (m *raftMessages) begin(first byte) (named int, err error) {
	if m.last {
		return 0, fmt.Errorf("%w: there is more behind a snapshot", errTooLong)
	}
	m.inMessage, m.depth, m.bytes = true, 0, 0
	m.most, m.values = maxAnswerBytes, maxRaftValues-1
	if m.answers {
		return 0, nil
	}
	m.most = maxRaftBytes
	switch m.request = first; first {
	case requestAppendEntries:
		m.most, m.values = maxAppendBytes, maxAppendValues-1
		if m.nonMember {
			m.most = maxNonMemberAppendBytes
		}
	case requestInstallSnapshot:
		m.sized = false
	case requestVote, requestTimeoutNow, requestPreVote:
	default:
		return 0, fmt.Errorf("%w: no request has number %d", errTooLong, first)
	}
	return 1, nil
}

func (m *raftMessages) count(bytes int) error {
	m.counted += bytes
	if m.bytes += bytes; m.bytes > m.most {
		return fmt.Errorf("%w: more than %d bytes", errTooLong, m.most)
	}
	return nil
}

// inHeader looks at a header that has got another byte.
func (m *raftMessages) inHeader() error {
	b := m.header[0]
	if m.headerLen == 1 {
		m.headerWant = 1 + headerMore(b)
		if b == 0xc1 || !m.answers && m.depth == 0 && !isMap(b) {
			return fmt.Errorf("%w: a value begins with %#x", errTooLong, b)
		}
	}
	if m.headerLen < m.headerWant {
		return nil
	}
	m.headerLen = 0
	var number uint64
	for _, more := range m.header[1:m.headerWant] { // big-endian
		number = number<<8 | uint64(more)
	}
	if m.request == requestInstallSnapshot && !m.answers && m.depth == 1 {
		if err := m.ofSnapshot(b, number); err != nil {
			return err
		}
	}
	return m.open(b, number)
}

// ofSnapshot looks at a key or a value of a request to install a snapshot, for its size.
func (m *raftMessages) ofSnapshot(b byte, number uint64) error {
	if m.left[0]%2 == 0 {
		if m.capture = isString(b); !m.capture {
			return fmt.Errorf("%w: a key begins with %#x", errTooLong, b)
		}
		m.key = m.key[:0]
		return nil
	}
	if m.isSize = string(m.key) == "Size"; !m.isSize {
		return nil
	}
	signed := b >= 0xd0 && b <= 0xd3
	switch {
	case m.sized:
		return fmt.Errorf("%w: a snapshot has two sizes", errTooLong)
	case b < 0x80:
		number = uint64(b)
	case b < 0xcc || b > 0xd3 || number > maxSnapshotBytes, // no integer, or one that the gate would refuse
		signed && m.header[1] >= 0x80:
		return fmt.Errorf("%w: the size of a snapshot", errTooLong)
	}
	m.sized, m.snapshot = true, number
	return nil
}

// open takes a value's header in: its body and its own values have to follow.
func (m *raftMessages) open(b byte, number uint64) error {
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
		m.body = bodyOf(b, number)
	}
	if m.body > maxEntryData && m.request == requestAppendEntries && !m.answers {
		return fmt.Errorf("%w: %d bytes in one piece, at most %d are accepted", errTooLong, m.body, maxEntryData)
	}
	if m.body > uint64(m.most-m.bytes) {
		return fmt.Errorf("%w: %d bytes in one piece", errTooLong, m.body)
	}
	if values > uint64(m.values) {
		return fmt.Errorf("%w: too many values", errTooLong)
	}
	m.values -= int(values)
	if container && values > 0 {
		if m.depth == maxRaftDepth {
			return fmt.Errorf("%w: more than %d levels", errTooLong, maxRaftDepth)
		}
		m.left[m.depth] = values
		m.depth++
		return nil
	}
	if m.body == 0 {
		m.endValue()
	}
	return nil
}

// endValue ends a value, and whatever it was the last one of.
func (m *raftMessages) endValue() {
	m.capture = false
	for m.depth > 0 {
		if m.left[m.depth-1]--; m.left[m.depth-1] > 0 {
			return
		}
		m.depth--
	}
	m.inMessage = false
	m.last = !m.answers && m.request == requestInstallSnapshot
}

// headerMore returns how many bytes of a header follow its first one.
func headerMore(b byte) int {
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

// bodyOf returns how many bytes follow the header of a value that is no container.
func bodyOf(b byte, number uint64) uint64 {
	switch {
	case b >= 0xa0 && b <= 0xbf:
		return uint64(b & 0x1f)
	case b >= 0xc4 && b <= 0xc6, b >= 0xd9 && b <= 0xdb:
		return number
	case b >= 0xc7 && b <= 0xc9: // with a byte for its type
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

// boundedConn is a connection of Raft over which no message goes to the library's
// decoder that is out of bounds.
type boundedConn struct {
	net.Conn
	messages raftMessages
	refused  func(error)
	held     *atomic.Int64 // of all of the caller's requests; nil: nothing is counted
	err      error         // of an earlier message
	rest     []byte        // read, and not measured yet
	// ended makes the connection look closed to the library, which has a request whose
	// snapshot nobody will read.
	ended atomic.Bool

	mu      sync.Mutex
	closed  bool
	charged int
}

// boundRequests bounds what a caller sends.
func boundRequests(conn net.Conn, nonMember bool, held *atomic.Int64, refused func(error)) *boundedConn {
	return &boundedConn{Conn: conn, held: held, refused: refused, messages: raftMessages{nonMember: nonMember}}
}

// boundAnswers bounds what is answered over a connection that this replica dialled.
func boundAnswers(conn net.Conn, refused func(error)) *boundedConn {
	return &boundedConn{Conn: conn, refused: refused, messages: raftMessages{answers: true}}
}

// Read implements net.Conn. It never returns a snapshot together with the request that
// announces it: when that is refused, the library has nothing that it could take for its
// next request.
func (c *boundedConn) Read(p []byte) (int, error) {
	if c.err != nil {
		return 0, c.err
	}
	if c.ended.Load() {
		return 0, io.EOF
	}
	n, err := copy(p, c.rest), error(nil)
	if n > 0 {
		c.rest = c.rest[n:]
	} else {
		n, err = c.Conn.Read(p)
	}
	before := c.messages.counted
	measured, problem := c.messages.next(p[:n])
	if c.err = problem; c.err == nil && !c.charge(c.messages.counted-before) {
		c.err = fmt.Errorf("%w: more than %d bytes without an answer", errTooLong, maxCallerBytes)
	}
	if c.err != nil {
		c.refused(c.err)
		return 0, c.err
	}
	if measured < n {
		c.rest = append(bytes.Clone(p[measured:n]), c.rest...)
		err = nil // it comes again
	}
	return measured, err
}

// Write implements net.Conn. The library answers a request when it is done with it.
func (c *boundedConn) Write(p []byte) (int, error) {
	c.release(false)
	return c.Conn.Write(p)
}

// Close implements net.Conn.
func (c *boundedConn) Close() error {
	c.release(true)
	return c.Conn.Close()
}

// charge counts bytes that are held for the caller; false: there are too many.
func (c *boundedConn) charge(bytes int) bool {
	if c.held == nil {
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return true // nobody reads them
	}
	c.charged += bytes
	return c.held.Add(int64(bytes)) <= maxCallerBytes
}

func (c *boundedConn) release(closed bool) {
	if c.held == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = c.closed || closed
	c.held.Add(-int64(c.charged))
	c.charged = 0
}

// shorten leaves as many entries of a request as may be sent together, and one at
// least: the library goes on behind the last one that it finds in an accepted request.
func shorten(entries []*raft.Log) []*raft.Log {
	sum := 0
	for i, entry := range entries {
		if sum += len(entry.Data) + raftlog.EntryOverheadBytes; sum > sentAppendBytes && i > 0 {
			return entries[:i]
		}
	}
	return entries
}
