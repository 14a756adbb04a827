package raftlog

import (
	"slices"
	"sync"

	"github.com/hashicorp/raft"
)

const (
	// spanBytes is the size at which a span, a run of consecutive log entries, is full. Sizes are
	// tracked per span, not per entry.
	spanBytes = 128 << 10
	// EntryOverheadBytes is the size that is counted for an entry in addition to its data.
	EntryOverheadBytes = 128
)

// entrySpan is a run of consecutive log entries: its first and last index, and its total size.
type entrySpan struct{ first, last, bytes uint64 }

// Size tracks the total bytes of a log's entries, and how many of the newest entries fit into a given
// size. The library limits the log only by the number of entries, and an entry has between 60 bytes and
// several MiB.
type Size struct {
	mu    sync.Mutex
	spans []entrySpan // in the order of their entries
	total uint64
}

// add counts an entry that was appended. An entry that is stored again is counted again, so the total
// is never too low.
func (s *Size) add(index, bytes uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.total += bytes
	if n := len(s.spans); n > 0 {
		if last := &s.spans[n-1]; last.bytes < spanBytes || index <= last.last {
			last.last = max(last.last, index)
			last.bytes += bytes
			return
		}
	}
	s.spans = append(s.spans, entrySpan{first: index, last: index, bytes: bytes})
}

// remove subtracts the entries in [from, to], which are at the beginning or the end of the log. For a
// span that is partly removed, it assumes that all entries have the same size.
func (s *Size) remove(from, to uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	kept := make([]entrySpan, 0, len(s.spans))
	total := uint64(0)
	for _, span := range s.spans {
		rest := span
		switch {
		case from <= span.first && to >= span.last:
			continue
		case from <= span.first && to >= span.first:
			rest.first = to + 1
		case from > span.first && from <= span.last:
			rest.last = from - 1
		}
		if rest != span {
			rest.bytes = uint64(float64(span.bytes) / float64(span.last-span.first+1) * float64(rest.last-rest.first+1))
		}
		kept = append(kept, rest)
		total += rest.bytes
	}
	s.spans, s.total = kept, total
}

// Bytes returns the bytes of all entries.
func (s *Size) Bytes() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.total
}

// lastIndex returns the index of the newest entry, or 0 if there is none.
func (s *Size) lastIndex() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.spans) == 0 {
		return 0
	}
	return s.spans[len(s.spans)-1].last
}

// Fitting returns how many of the newest entries fit into the given bytes, rounded down to whole spans,
// and at least 1.
func (s *Size) Fitting(bytes uint64) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	entries, sum := uint64(0), uint64(0)
	for _, span := range slices.Backward(s.spans) {
		if sum += span.bytes; sum > bytes {
			break
		}
		entries = s.spans[len(s.spans)-1].last - span.first + 1
	}
	return max(entries, 1)
}

// sizedLogs is a log store whose bytes are counted.
type sizedLogs struct {
	raft.LogStore
	size *Size
}

func (s sizedLogs) StoreLog(log *raft.Log) error { return s.StoreLogs([]*raft.Log{log}) }

func (s sizedLogs) StoreLogs(logs []*raft.Log) error {
	err := s.LogStore.StoreLogs(logs)
	if err == nil {
		for _, log := range logs {
			s.size.add(log.Index, uint64(len(log.Data)+len(log.Extensions)+EntryOverheadBytes))
		}
	}
	return err
}

func (s sizedLogs) DeleteRange(from, to uint64) error {
	err := s.LogStore.DeleteRange(from, to)
	if err == nil {
		s.size.remove(from, to)
	}
	return err
}
