package datadir

import (
	"bytes"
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
	bytes.Reader
	content []byte
}

func (m *memoryFile) Write(p []byte) (int, error) {
	m.content = append(m.content, p...)
	m.Reset(m.content)
	return len(p), nil
}
