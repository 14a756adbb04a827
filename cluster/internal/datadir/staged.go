package datadir

import (
	"bytes"
	"io"
	"os"
)

// stagedFilePattern matches the temporary files of a restore, which an interrupted restore leaves behind.
const stagedFilePattern = "restore-*.tmp"

// StagedFile is temporary storage for a snapshot that is being restored: a file in the data directory, or
// memory for a replica that has no directory.
type StagedFile interface {
	io.ReadWriteSeeker
}

// NewStagedFile returns an empty temporary file. The caller must remove it with DiscardStaged.
func (d *Dir) NewStagedFile() (StagedFile, error) {
	if d.root == "" {
		return &memoryFile{}, nil
	}
	return os.CreateTemp(string(d.root), stagedFilePattern)
}

// DiscardStaged removes a staged file.
func DiscardStaged(staged StagedFile) {
	if file, ok := staged.(*os.File); ok {
		_ = file.Close()
		_ = os.Remove(file.Name())
	}
}

// memoryFile is an in-memory file whose writes always append.
type memoryFile struct {
	bytes.Reader
	content []byte
}

func (m *memoryFile) Write(p []byte) (int, error) {
	m.content = append(m.content, p...)
	m.Reset(m.content)
	return len(p), nil
}
