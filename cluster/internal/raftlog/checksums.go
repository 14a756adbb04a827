package raftlog

import (
	"encoding/binary"
	"fmt"

	"github.com/cespare/xxhash/v2"
	"github.com/hashicorp/raft"
)

// checksumBytes is the length of a checksum.
const checksumBytes = 8

// checksummedLogs is a log store that keeps a checksum with each entry, which neither bbolt nor the
// Raft library does. An entry with a flipped bit may be another valid command, so an acknowledged
// change would be lost silently. The checksum is stored in the entry's Extensions, which the library
// does not use. An entry without one was written by a version without checksums.
type checksummedLogs struct {
	raft.LogStore
}

func (s checksummedLogs) StoreLog(log *raft.Log) error { return s.StoreLogs([]*raft.Log{log}) }

// StoreLogs stores copies of the entries with checksums. It must not change the originals, which the
// library reads concurrently.
func (s checksummedLogs) StoreLogs(logs []*raft.Log) error {
	summed := make([]*raft.Log, len(logs))
	for i, log := range logs {
		copied := *log
		copied.Extensions = binary.BigEndian.AppendUint64(nil, checksum(log))
		summed[i] = &copied
	}
	return s.LogStore.StoreLogs(summed)
}

// GetLog returns ErrFailed for an entry whose checksum or index is wrong.
func (s checksummedLogs) GetLog(index uint64, log *raft.Log) error {
	if err := s.LogStore.GetLog(index, log); err != nil {
		return err
	}
	return verifyEntry(index, log)
}

// verifyEntry returns ErrFailed unless a stored entry has its index and checksum. It removes the checksum.
func verifyEntry(index uint64, log *raft.Log) error {
	sum := log.Extensions
	log.Extensions = nil
	if len(sum) == 0 && log.Index == index {
		return nil
	}
	if len(sum) != checksumBytes || log.Index != index || binary.BigEndian.Uint64(sum) != checksum(log) {
		return Damaged(fmt.Errorf("%w: log entry %d is damaged", ErrFailed, index))
	}
	return nil
}

// checksum hashes the fields of an entry that are the same on all replicas: index, term, type and data.
func checksum(log *raft.Log) uint64 {
	var head [17]byte
	binary.BigEndian.PutUint64(head[:], log.Index)
	binary.BigEndian.PutUint64(head[8:], log.Term)
	head[16] = byte(log.Type)
	digest := xxhash.New()
	_, _ = digest.Write(head[:])
	_, _ = digest.Write(log.Data)
	return digest.Sum64()
}
