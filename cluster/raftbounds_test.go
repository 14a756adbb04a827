package cluster_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/suite"
)

// appendHeader is the beginning of a request to append entries: a map of two fields of
// which the second is yet to come.
func appendHeader(field string) []byte {
	message := []byte{0, 0x82, 0xa4}
	message = append(message, "Term"...)
	message = append(message, 1, 0xa0|byte(len(field)))
	return append(message, field...)
}

// dialRaft opens a connection of Raft to a replica, in a member's name.
func (s stranger) dialRaft(t *testing.T, target string) net.Conn {
	t.Helper()
	conn, err := s.layer.Dial(raft.ServerAddress(target+":1"), timeout)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// closes reports whether a replica ends a connection over which it is sent a request,
// which is repeated piece by piece.
func closes(t *testing.T, conn net.Conn, begin, piece []byte, pieces int) bool {
	t.Helper()
	ended := make(chan error, 1)
	go func() {
		_, err := io.Copy(io.Discard, conn)
		ended <- err
	}()
	_ = conn.SetWriteDeadline(time.Now().Add(timeout))
	_, err := conn.Write(begin)
	for i := 0; i < pieces && err == nil; i++ {
		_, err = conn.Write(piece)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatal(err)
	}
	_ = conn.SetReadDeadline(time.Now().Add(2 * time.Second))
	return !errors.Is(<-ended, os.ErrDeadlineExceeded)
}

// A member's request has as many entries, and as long ones, as its header says,
// and each takes a hundred times as much memory as on the wire.
func TestRaftRequestsAreBounded(t *testing.T) {
	e := newEnsemble(t)
	e.form("a", "b", "c")
	e.transfer("a")
	member := e.replicas["c"].ReplicaID()
	e.kill("c") // its id is free to be taken
	s := newNonMember(t, e, e.replicas["a"].ClusterID(), member)

	emptyEntries := binary.BigEndian.AppendUint32(append(appendHeader("Entries"), 0xdd), 4<<20)
	longEntry := binary.BigEndian.AppendUint32(append(appendHeader("Entries"), 0x91, 0x81, 0xa4, 'D', 'a', 't', 'a', 0xc6), 64<<20)
	longLeader := binary.BigEndian.AppendUint32(append(appendHeader("Leader"), 0xc6), 200<<20)
	vote := append([]byte{1}, longLeader[1:]...)
	manyEntries := append(appendHeader("Entries"), 0xdc, 0, 64)
	entry := binary.BigEndian.AppendUint32([]byte{0x81, 0xa4, 'D', 'a', 't', 'a', 0xc6}, 512<<10)
	entry = append(entry, make([]byte, 512<<10)...)
	unknown := binary.BigEndian.AppendUint32(append(appendHeader("Unknown"), 0xdd), 64<<20)
	for name, c := range map[string]struct {
		begin, piece []byte
		pieces       int
	}{
		"millions of empty entries":       {emptyEntries, bytes.Repeat([]byte{0x80}, 1<<20), 4},
		"an entry of 64 MiB":              {longEntry, make([]byte, 1<<20), 64},
		"entries of 32 MiB together":      {manyEntries, entry, 64},
		"an address of 200 MiB":           {longLeader, make([]byte, 1<<20), 200},
		"a candidate's name of 200 MiB":   {vote, make([]byte, 1<<20), 200},
		"millions of values nobody knows": {unknown, bytes.Repeat([]byte{0xc0}, 1<<20), 64},
		"values in each other":            {appendHeader("Unknown"), bytes.Repeat([]byte{0x91}, 1<<20), 4},
	} {
		t.Run(name, func(t *testing.T) {
			conn := s.dialRaft(t, "b")
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			if !closes(t, conn, c.begin, c.piece, c.pieces) {
				t.Error("the connection stays open")
			}
			runtime.ReadMemStats(&after)
			if took := after.TotalAlloc - before.TotalAlloc; took > 16<<20 {
				t.Errorf("the request took %d MiB", took>>20)
			}
		})
	}
	if alarm := e.replicas["b"].Alarm(); !strings.Contains(alarm, "out of bounds") || !strings.Contains(alarm, member) {
		t.Errorf("alarm %q", alarm)
	}
	propose(t, e.replicas["b"], register(1))
}

// A non-member may have any number of ids, so each of its connections must hold little.
func TestNonMembersRequestsAreShort(t *testing.T) {
	t.Parallel()
	e := newEnsemble(t)
	e.form("a")
	s := newNonMember(t, e, e.replicas["a"].ClusterID(), "stranger-00000001")
	long := binary.BigEndian.AppendUint32([]byte{0x81, 0xa4, 'D', 'a', 't', 'a', 0xc6}, 512<<10)
	long = append(long, make([]byte, 512<<10)...)
	if !closes(t, s.dialRaft(t, "a"), append(appendHeader("Entries"), 0xdc, 0, 64), long, 40) {
		t.Error("the connection stays open")
	}
	if alarm := e.replicas["a"].Alarm(); !strings.Contains(alarm, "out of bounds") {
		t.Errorf("alarm %q", alarm)
	}
}

// Many long entries in one request are not sent, stored and answered in time, and
// are sent again for ever.
func TestReplicaThatLacksLongEntriesCatchesUp(t *testing.T) {
	suite.Long(t)
	suite.Heavy(t)
	t.Parallel()
	e := newEnsemble(t)
	e.form("a", "b", "c")
	e.transfer("a")
	e.kill("c")
	propose(t, e.replicas["a"], register(0))
	// A withdrawal of names that nobody announced is as long as one that counts.
	long := &slimcppb.Command{Payload: &slimcppb.Command_Announce{Announce: &slimcppb.Announce{
		Session: register(0).GetRegisterNode().GetSession(),
	}}}
	for range 400 {
		long.GetAnnounce().Changes = append(long.GetAnnounce().Changes, &slimcppb.NameChange{
			Withdraw: true, Name: &slimcppb.Name{Component0: strings.Repeat("a", 1000), Component1: "b", Component2: "c"},
		})
	}
	for range 60 {
		// A busy machine may lose a leader meanwhile; that is not what is tested.
		eventually(t, "a long command is in the log", func() bool {
			_, err := e.replicas["a"].Propose(t.Context(), long)
			return err == nil || errors.Is(err, cluster.ErrUnknownOutcome)
		})
	}
	last := propose(t, e.replicas["a"], register(1)).Index
	e.network.slow("c", 8<<20) // three seconds for all of them
	e.start("c")
	if !reaches(e.replicas["c"], last, timeout) {
		t.Error("it does not catch up")
	}
}
