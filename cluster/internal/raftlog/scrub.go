package raftlog

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"
	"golang.org/x/time/rate"

	"github.com/slim-cp/slim-cp/cluster/internal/diskread"
)

const (
	// scrubSliceBytes is how much of the log is read at a time.
	scrubSliceBytes = 64 << 10
	// scrubBurstBytes is how much is read without a pause.
	scrubBurstBytes = 1 << 20
	// minScrubRate is how many bytes are read in a second, unless that would take over maxScrubTime.
	// Damage just behind the part that is being read is found at the end of the next round, within the hour.
	minScrubRate = 64 << 10
	maxScrubTime = 25 * time.Minute
)

// Damage is what a running replica has found wrong with its log, which it can still write.
type Damage struct {
	Err error
	// LastIndex is the last damaged entry. It is 0 for a page that is damaged or cannot be read,
	// which no deletion of entries can mend.
	LastIndex uint64
}

// errSliceRead ends the walk of a slice.
var errSliceRead = errors.New("the slice is read")

// Scrub reads the whole log from the disk, at a bounded rate, and returns its damage, or nil. No entry may be missing
// after the index that snapshotIndex returns. The error means that the file is gone or has failed. Scrub
// does not use bbolt, which panics on a bad page.
func (s *Store) Scrub(ctx context.Context, snapshotIndex func() uint64) (*Damage, error) {
	if s.file == nil {
		return nil, nil
	}
	disk := diskread.Beside(s.file.file)
	defer func() { _ = disk.Close() }() // It was only read.
	pace := rate.NewLimiter(rate.Limit(max(minScrubRate, float64(s.Size.Bytes())/maxScrubTime.Seconds())), scrubBurstBytes)
	end := s.Size.lastIndex() // Later entries wait for the next round, since they may come faster than they are read.
	scrub := scrubber{file: s.file, disk: disk, snapshotIndex: snapshotIndex}
	var err error
	for err == nil && !scrub.isDone && scrub.next <= end {
		err = scrub.readSlice()
		for left := scrub.sliceBytes; err == nil && left > 0; left -= scrubBurstBytes {
			err = pace.WaitN(ctx, min(left, scrubBurstBytes))
		}
	}
	if err == nil {
		s.file.hasBadPage.Store(scrub.found != nil && scrub.found.LastIndex == 0)
	}
	return scrub.found, err
}

// scrubber is the progress of one reading of the log.
type scrubber struct {
	file          *logFile
	disk          io.ReaderAt
	snapshotIndex func() uint64
	next          uint64 // the index at which the next slice begins
	sliceBytes    int    // of the last slice
	isDone        bool
	found         *Damage
}

// readSlice reads the next slice beside the writes, which must not wait for the disk's reads. But a write
// may reuse a page that is being read, so what looks like damage is read again while the writes wait.
func (s *scrubber) readSlice() error {
	if err := s.file.check(); err != nil {
		return err
	}
	before := *s
	if err := s.walkSlice(); err != nil || s.found == before.found {
		return err
	}
	*s = before
	return s.file.whileUnchanged(s.walkSlice)
}

func (s *scrubber) walkSlice() error {
	info, err := s.file.file.Stat()
	if err != nil {
		return err
	}
	s.sliceBytes = 0
	check := fileCheck{file: s.disk, fileBytes: uint64(info.Size()), fromKey: binary.BigEndian.AppendUint64(nil, s.next), onEntry: s.readEntry}
	switch err := check.run(); {
	case errors.Is(err, errSliceRead):
		return nil
	case err != nil:
		s.found = &Damage{Err: damagedFileError(s.file.path, err)}
	}
	s.isDone = true
	return nil
}

func (s *scrubber) readEntry(index uint64, encoded []byte) error {
	if s.sliceBytes >= scrubSliceBytes {
		return errSliceRead
	}
	if index > s.next && index-1 > s.snapshotIndex() {
		s.found = &Damage{Err: damagedFileError(s.file.path, fmt.Sprintf("log entry %d is missing", index-1)), LastIndex: index - 1}
	}
	var entry raft.Log
	if codec.NewDecoderBytes(encoded, &codec.MsgpackHandle{}).Decode(&entry) != nil || verifyEntry(index, &entry) != nil {
		s.found = &Damage{Err: damagedFileError(s.file.path, fmt.Sprintf("log entry %d is not as it was written", index)), LastIndex: index}
	}
	s.next, s.sliceBytes = index+1, s.sliceBytes+len(encoded)
	return nil
}
