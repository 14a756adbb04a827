package raftlog

import (
	"slices"
	"sync"

	"github.com/hashicorp/raft"
)

const (
	// spanBytes of consecutive entries are counted together.
	spanBytes = 128 << 10
	// EntryOverheadBytes is what an entry needs beside its data.
	EntryOverheadBytes = 128
)

// span is a run of consecutive entries.
type span struct{ first, last, bytes uint64 }

// Size knows how many bytes the entries of a log have, and how many of the newest
// entries fit into a number of bytes. The library bounds the log by the number of its
// entries only, and an entry has between 60 bytes and several MiB.
type Size struct {
	mu    sync.Mutex
	spans []span // in the order of their entries
	total uint64
}

// add counts an entry behind all others. One that is stored again counts again, which
// is never too little.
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
	s.spans = append(s.spans, span{first: index, last: index, bytes: bytes})
}

// remove takes entries from the beginning or the end, both bounds included. Of a span
// that is cut the bytes are divided evenly.
func (s *Size) remove(from, to uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	kept := make([]span, 0, len(s.spans))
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

// Fitting returns how many of the newest entries have at most so many bytes, to a
// span; at least 1.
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
	size  *Size
	wrote func(error) // is told the outcome of each write
}

func (s sizedLogs) StoreLog(log *raft.Log) error { return s.StoreLogs([]*raft.Log{log}) }

func (s sizedLogs) StoreLogs(logs []*raft.Log) error {
	err := s.LogStore.StoreLogs(logs)
	s.wrote(err)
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
