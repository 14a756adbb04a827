package cli

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/slim-cp/slim-cp/internal/files/input"
)

// spoolMemoryBytes is how much of a snapshot is kept in memory. A usual one needs no folder that can be
// written, which a pod lacks.
const spoolMemoryBytes = 64 << 20

// spool is a reader of a snapshot that keeps what it has read: in memory, or else in a file without a name.
type spool struct {
	from   io.Reader
	memory []byte
	file   *os.File
	size   int64
	err    error // the first failure, but not the end of the input
}

func (s *spool) Read(into []byte) (int, error) {
	if s.err != nil {
		return 0, s.err
	}
	n, err := s.from.Read(into)
	if s.err = s.keep(into[:n]); s.err == nil && !errors.Is(err, io.EOF) {
		s.err = err
	}
	return n, cmp.Or(s.err, err)
}

func (s *spool) keep(part []byte) (err error) {
	s.size += int64(len(part))
	if err := input.Snapshot.CheckSize(s.size); err != nil {
		return err
	}
	if s.size <= spoolMemoryBytes {
		s.memory = append(s.memory, part...)
		return nil
	}
	if s.file == nil {
		if s.file, err = os.CreateTemp("", "slim-cp-snapshot-"); err == nil {
			err = os.Remove(s.file.Name())
		}
		part, s.memory = append(s.memory, part...), nil
	}
	if err == nil {
		_, err = s.file.Write(part)
	}
	if err != nil {
		return fmt.Errorf("a snapshot of over %d MiB needs room in TMPDIR: %w", spoolMemoryBytes>>20, err)
	}
	return nil
}

func (s *spool) content() io.ReaderAt {
	if s.file != nil {
		return s.file
	}
	return bytes.NewReader(s.memory)
}

func (s *spool) close() {
	if s.file != nil {
		_ = s.file.Close() // Its content is no longer needed.
	}
}
