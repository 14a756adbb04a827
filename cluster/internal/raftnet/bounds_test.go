package raftnet

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/raftlog"
	"github.com/slim-cp/slim-cp/cluster/peer"
	"github.com/slim-cp/slim-cp/test/rig/suite"
)

// all measures what was read as one who does not care where a request ends.
func (m *messageScanner) all(p []byte) error {
	for len(p) > 0 {
		n, err := m.scan(p)
		if err != nil {
			return err
		}
		p = p[n:]
	}
	return nil
}

// measured is the far end of a connection of the library: all that it sends is
// measured, as if it was read in pieces.
type measured struct {
	net.Conn
	messages *messageScanner
	random   *rand.Rand // nil: in one piece
	err      error
	sent     bytes.Buffer
}

func (m *measured) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0 && m.err == nil; {
		n := len(rest)
		if m.random != nil {
			n = 1 + m.random.IntN(n)
			m.sent.Write(rest[:n])
		}
		m.err = m.messages.all(rest[:n])
		rest = rest[n:]
	}
	return len(p), m.err
}

func (m *measured) Read([]byte) (int, error)    { return 0, io.EOF }
func (m *measured) Close() error                { return nil }
func (m *measured) SetDeadline(time.Time) error { return nil }

type measuredLayer struct {
	*peer.Queue
	conn net.Conn
}

func (l measuredLayer) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) { return l.conn, nil }

// sends has the library send a request, and returns what it was measured by.
func sends(t testing.TB, far *measured, request any) {
	t.Helper()
	far.messages = &messageScanner{}
	layer := measuredLayer{peer.NewQueue(t.Context(), advertisedAddr("a:1"), 0), far}
	transport := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{Stream: layer, Timeout: time.Second, Logger: hclog.NewNullLogger()})
	defer func() { _ = transport.Close() }()
	var err error
	switch request := request.(type) {
	case *raft.AppendEntriesRequest:
		err = transport.AppendEntries("a", "a:1", request, &raft.AppendEntriesResponse{})
	case *raft.RequestVoteRequest:
		err = transport.RequestVote("a", "a:1", request, &raft.RequestVoteResponse{})
	case *raft.RequestPreVoteRequest:
		err = transport.RequestPreVote("a", "a:1", request, &raft.RequestPreVoteResponse{})
	case *raft.TimeoutNowRequest:
		err = transport.TimeoutNow("a", "a:1", request, &raft.TimeoutNowResponse{})
	case *raft.InstallSnapshotRequest:
		err = transport.InstallSnapshot("a", "a:1", request, &raft.InstallSnapshotResponse{}, bytes.NewReader(make([]byte, request.Size)))
	}
	if !errors.Is(err, io.EOF) { // nobody answers
		t.Errorf("%T: %v", request, err)
	}
	if far.messages.inMessage || far.messages.snapshotBytesLeft > 0 {
		t.Errorf("%T: its end was not found", request)
	}
}

func requests() []any {
	header := raft.RPCHeader{ProtocolVersion: 3, ID: []byte("cp-1-01234567"), Addr: []byte("cp-1.example:46400")}
	entries := []*raft.Log{}
	for i := range 300 {
		entries = append(entries, &raft.Log{
			Index: 1 << 40, Term: uint64(i), Type: raft.LogType(i % 6), AppendedAt: time.Unix(1e9, int64(i)),
			Data: bytes.Repeat([]byte{0xdf}, i*i), Extensions: make([]byte, i),
		})
	}
	return []any{
		&raft.AppendEntriesRequest{RPCHeader: header, Term: 1 << 60},
		&raft.AppendEntriesRequest{RPCHeader: header, Term: 7, PrevLogEntry: 1, Leader: header.Addr, Entries: entries[:1]}, //nolint:staticcheck // older versions send it
		&raft.AppendEntriesRequest{RPCHeader: header, Term: 7, Entries: limitEntries(entries[:MaxAppendEntries])},
		&raft.RequestVoteRequest{RPCHeader: header, Term: 1 << 33, Candidate: header.Addr, LastLogIndex: 5}, //nolint:staticcheck // older versions send it
		&raft.RequestPreVoteRequest{RPCHeader: header, Term: 3},
		&raft.TimeoutNowRequest{RPCHeader: header},
		&raft.InstallSnapshotRequest{RPCHeader: header, Term: 9, Configuration: make([]byte, 70_000), Size: 0},
		&raft.InstallSnapshotRequest{RPCHeader: header, Term: 9, Peers: make([]byte, 70), Size: 100_000},
		&raft.InstallSnapshotRequest{RPCHeader: header, Term: 9, Size: 100},
	}
}

// What the library sends is within the bounds, and its end is found, however it is cut.
func TestRaftMessagesEndWhereTheLibraryEndsThem(t *testing.T) {
	suite.Heavy(t)
	random := rand.New(rand.NewPCG(1, 2))
	for range 10 {
		for _, request := range requests() {
			sends(t, &measured{random: random}, request)
		}
	}
}

// fullAppend returns a request with as many entries of a size as the library takes at once. Its other
// values are as long as they can be.
func fullAppend(dataBytes int) *raft.AppendEntriesRequest {
	const most = 1<<64 - 1
	address := make([]byte, 512)
	entry := &raft.Log{Index: most, Term: most, AppendedAt: time.Unix(1<<40, 1).In(time.FixedZone("", 3600)), Data: make([]byte, dataBytes)}
	return &raft.AppendEntriesRequest{
		ProtocolVersion: 3, ID: address, Addr: address,
		Term: most, PrevLogEntry: most, PrevLogTerm: most, LeaderCommitIndex: most, Entries: slices.Repeat([]*raft.Log{entry}, MaxAppendEntries),
	}
}

// Every release sends up to 4 MiB of entries, whatever their sizes, and a follower must accept that.
func TestTheLongestRequestsToAppendAreAccepted(t *testing.T) {
	const released = 4 << 20
	for _, count := range []int{MaxAppendEntries, 100, 8} {
		request := fullAppend(released/count - raftlog.EntryOverheadBytes)
		if request.Entries = limitEntries(request.Entries); len(request.Entries) != count {
			t.Errorf("%d entries are sent together, want %d", len(request.Entries), count)
		}
		sends(t, &measured{}, request)
	}
	request := fullAppend(maxEntryDataBytes)
	request.Entries = limitEntries(request.Entries)
	sends(t, &measured{}, request)
}

// Ten of the longest entries are more than 5 MiB, which no replica sends.
func TestALongerRequestToAppendIsRefused(t *testing.T) {
	wire := append([]byte{requestAppendEntries, 0x81, 0xa7}, "Entries"...)
	wire = append(wire, 0x90+10)
	for range 10 {
		wire = binary.BigEndian.AppendUint32(append(wire, 0x81, 0xa4, 'D', 'a', 't', 'a', 0xc6), maxEntryDataBytes)
		wire = append(wire, make([]byte, maxEntryDataBytes)...)
	}
	if err := new(messageScanner).all(wire); !errors.Is(err, errOutOfBounds) {
		t.Errorf("a request of %d bytes: %v", len(wire), err)
	}
}

// A request is cut to what may be sent, and one with too many entries is refused.
func TestTheEntriesOfARequestAreLimited(t *testing.T) {
	request := fullAppend(maxEntryDataBytes)
	if sent := limitEntries(request.Entries); len(sent) != maxSentAppendBytes/(maxEntryDataBytes+raftlog.EntryOverheadBytes) {
		t.Errorf("%d of the longest entries are sent together", len(sent))
	}
	if sent := limitEntries([]*raft.Log{{Data: make([]byte, 2*maxSentAppendBytes)}}); len(sent) != 1 {
		t.Errorf("%d of one longer entry are sent", len(sent))
	}
	far := &measured{messages: &messageScanner{}}
	_, _ = far.Write([]byte{requestAppendEntries, 0x81, 0xa7})
	_, _ = far.Write([]byte("Entries"))
	_, err := far.Write([]byte{0xdd, 0, 0, 0xff, 0xff})
	if !errors.Is(err, errOutOfBounds) || !strings.Contains(err.Error(), "too many values") {
		t.Errorf("65,535 entries: %v", err)
	}
}

// Answers that are still to come count, those of a closed connection do not. A follower whose disk
// stalls holds its leader's repeated request on each connection, and that is no violation.
func TestUnansweredBytesOfACallerAreBounded(t *testing.T) {
	held := new(atomic.Int64)
	conns := []*boundedConn{}
	for range maxRaftConns + 1 {
		near, far := net.Pipe()
		_ = far.Close()
		conns = append(conns, boundRequests(near, held, func(error) {}))
	}
	for i, conn := range conns[:maxRaftConns] {
		if !conn.chargeUnanswered(maxAppendBytes) {
			t.Errorf("request %d is refused", i+1)
		}
	}
	last := conns[maxRaftConns]
	if last.chargeUnanswered(1) {
		t.Errorf("more than one request for each connection is held: %d bytes", held.Load())
	}
	_, _ = conns[0].Write(nil)
	if !last.chargeUnanswered(maxAppendBytes - 1) {
		t.Error("a request that was answered is still held")
	}
	for _, conn := range conns {
		_ = conn.Close()
		conn.chargeUnanswered(1)
	}
	if held.Load() != 0 {
		t.Errorf("%d bytes are held of closed connections", held.Load())
	}
}

// What follows a request that announces a snapshot was measured as a snapshot: it is not
// read together with the request, and not at all if that is refused.
func TestNothingIsReadBehindARefusedSnapshot(t *testing.T) {
	far := &measured{random: rand.New(rand.NewPCG(1, 2))}
	sends(t, far, &raft.InstallSnapshotRequest{Term: 9, Size: 100})
	request := far.sent.Bytes()[:far.sent.Len()-100]
	for _, refused := range []bool{true, false} {
		server, client := net.Pipe()
		conn := boundRequests(server, new(atomic.Int64), func(err error) { t.Error(err) })
		go func() {
			_, _ = client.Write(far.sent.Bytes())
			_ = client.Close()
		}()
		got := make([]byte, 1<<10)
		n, err := conn.Read(got)
		if err != nil || !bytes.Equal(got[:n], request) {
			t.Errorf("read %d bytes, the request has %d: %v", n, len(request), err)
		}
		want := 100
		if refused {
			conn.forceEOF.Store(true)
			want = 0
		}
		if snapshot, err := io.ReadAll(conn); err != nil || len(snapshot) != want {
			t.Errorf("refused: %t: %d bytes behind the request, want %d: %v", refused, len(snapshot), want, err)
		}
		_ = conn.Close()
	}
}

func TestSizesOfSnapshotsAreNotNegative(t *testing.T) {
	for text, want := range map[string]error{
		"\xd0\x7f": nil, "\xd2\x7f\xff\xff\xff": nil, "\xcc\xff": nil,
		"\xd0\xff": errOutOfBounds, "\xd1\xff\xff": errOutOfBounds, "\xd2\xff\xff\xff\xff": errOutOfBounds, "\xd3\xff\xff\xff\xff\xff\xff\xff\xff": errOutOfBounds, "\xff": errOutOfBounds,
	} {
		m := &messageScanner{}
		if _, err := m.scan([]byte("\x02\x81\xa4Size" + text)); !errors.Is(err, want) {
			t.Errorf("%x: %v, want %v", text, err, want)
		}
	}
}

// FuzzRaftMessages: no bytes make the measurement panic, and how they are cut makes no
// difference.
func FuzzRaftMessages(f *testing.F) {
	for _, request := range requests() {
		far := &measured{random: rand.New(rand.NewPCG(1, 2))}
		sends(f, far, request)
		if far.sent.Len() < 10_000 {
			f.Add(far.sent.Bytes(), false)
		}
	}
	f.Add([]byte("\xa0\x83\xa4Term\x01\xa7Success\xc3\xa7LastLog\xcf\x00\x00\x00\x00\x00\x00\x00\x09"), true)
	f.Fuzz(func(t *testing.T, sent []byte, answers bool) {
		whole, pieces := messageScanner{scansAnswers: answers}, messageScanner{scansAnswers: answers}
		err := whole.all(sent)
		for i := range sent {
			if pieceErr := pieces.all(sent[i : i+1]); pieceErr != nil {
				if err == nil || err.Error() != pieceErr.Error() {
					t.Fatalf("in pieces: %v, at once: %v", pieceErr, err)
				}
				return
			}
		}
		if err != nil || whole.inMessage != pieces.inMessage || whole.totalBytes != pieces.totalBytes {
			t.Fatalf("at once: %v", err)
		}
	})
}
