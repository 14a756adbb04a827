package datadir

import (
	"errors"
	"io"
	"os"
)

// temporaryFiles are those of a restore, left behind by one that was cut off.
const temporaryFiles = "restore-*.tmp"

// Staged holds a snapshot on its way into the state: a file in the data
// directory, or memory for a replica that has none.
type Staged interface {
	io.ReadWriteSeeker
}

// Stage returns an empty file, which its caller discards.
func (d *Dir) Stage() (Staged, error) {
	if d.files == "" {
		return &memoryFile{}, nil
	}
	return os.CreateTemp(string(d.files), temporaryFiles)
}

// Discard removes a staged file.
func Discard(staged Staged) {
	if file, ok := staged.(*os.File); ok {
		_ = file.Close()
		_ = os.Remove(file.Name())
	}
}

// memoryFile is a file that is written at its end only.
type memoryFile struct {
	content []byte
	read    int64 // where the next Read begins
}

func (m *memoryFile) Write(p []byte) (int, error) {
	m.content = append(m.content, p...)
	return len(p), nil
}

func (m *memoryFile) Read(p []byte) (int, error) {
	if m.read >= int64(len(m.content)) {
		return 0, io.EOF
	}
	n := copy(p, m.content[m.read:])
	m.read += int64(n)
	return n, nil
}

func (m *memoryFile) Seek(offset int64, whence int) (int64, error) {
	switch whence {
	case io.SeekCurrent:
		offset += m.read
	case io.SeekEnd:
		offset += int64(len(m.content))
	}
	if offset < 0 {
		return 0, errors.New("seek before the beginning")
	}
	m.read = offset
	return offset, nil
}
