package datadir

import (
	"bytes"
	"io"
	"os"

	"github.com/slim-cp/slim-cp/cluster/internal/raftlog"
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
	if d.root.isInMemory() {
		return &memoryFile{}, nil
	}
	staged := &diskFile{calls: &d.root.calls}
	err := d.root.change(stagedFilePattern, func() (err error) {
		staged.file, err = os.CreateTemp(string(d.root.dirPath), stagedFilePattern)
		return err
	})
	if err != nil {
		return nil, err
	}
	return staged, nil
}

// DiscardStaged removes a staged file. Its name is random, so no other directory has it.
func DiscardStaged(staged StagedFile) {
	if staged, ok := staged.(*diskFile); ok {
		_ = staged.file.Close()
		_ = os.Remove(staged.file.Name())
	}
}

// diskFile is a staged file whose writes are timed, since the cluster takes no change while a restore writes.
type diskFile struct {
	file  *os.File
	calls *raftlog.Calls
}

func (f *diskFile) Read(p []byte) (int, error) { return f.file.Read(p) }

func (f *diskFile) Seek(offset int64, whence int) (int64, error) { return f.file.Seek(offset, whence) }

func (f *diskFile) Write(p []byte) (n int, err error) {
	err = f.calls.Time(stagedFilePattern, nil, func() (err error) { n, err = f.file.Write(p); return err })
	return n, err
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
