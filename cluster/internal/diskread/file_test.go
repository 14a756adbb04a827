package diskread

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/must"
)

func randomFile(t *testing.T, size int) (path string, content []byte) {
	t.Helper()
	path, content = filepath.Join(t.TempDir(), "file"), make([]byte, size)
	must.Value(rand.NewChaCha8([32]byte{}).Read(content))
	must.Succeed(t, os.WriteFile(path, content, 0o600))
	return path, content
}

func TestAnyRangeIsReadAsFromTheCache(t *testing.T) {
	path, content := randomFile(t, 3*blockBytes+100)
	cached := must.Value(os.Open(path))
	file := Beside(cached)
	defer func() { must.Succeed(t, errors.Join(file.Close(), cached.Close())) }()
	edges := []int{0, 1, blockBytes - 1, blockBytes, blockBytes + 1, len(content) - 1, len(content), len(content) + 1, 5 * blockBytes}
	for _, offset := range edges {
		for _, length := range edges {
			got, want := make([]byte, length), make([]byte, length)
			n, err := file.ReadAt(got, int64(offset))
			wantN, wantErr := cached.ReadAt(want, int64(offset))
			if n != wantN || errors.Is(err, io.EOF) != errors.Is(wantErr, io.EOF) || !bytes.Equal(got, want) {
				t.Errorf("%d bytes at %d: %d, %v; want %d, %v", length, offset, n, err, wantN, wantErr)
			}
		}
	}
}

func TestCopyWritesTheWholeFile(t *testing.T) {
	for _, size := range []int{0, 1, copyBytes, 2*copyBytes + 7} {
		path, content := randomFile(t, size)
		var copied bytes.Buffer
		if err := Copy(&copied, path); err != nil || !bytes.Equal(copied.Bytes(), content) {
			t.Errorf("%d of %d bytes: %v", copied.Len(), size, err)
		}
	}
}

func TestTheOpenFileIsReadWhereverItsPathLeads(t *testing.T) {
	path, content := randomFile(t, 10)
	cached := must.Value(os.Open(path))
	must.Succeed(t, errors.Join(os.Remove(path), os.WriteFile(path, make([]byte, 10), 0o600)))
	file, got := Beside(cached), make([]byte, 10)
	_, err := file.ReadAt(got, 0)
	if must.Succeed(t, errors.Join(err, file.Close(), cached.Close())); !bytes.Equal(got, content) {
		t.Errorf("it reads %x", got)
	}
}

// Real bad blocks are in test/disks.
func TestOnlyALastingErrorOnAWorkingVolumeIsABadBlock(t *testing.T) {
	ioError := &fs.PathError{Op: "read", Err: syscall.EIO}
	for name, c := range map[string]struct {
		errs         []error
		failsAtRead  int // another file has the path from this read on; 0: never
		want, wantNo error
	}{
		"a bad block":            {errs: []error{ioError, ioError}, want: ErrBadBlock, wantNo: syscall.EIO},
		"an error that passes":   {errs: []error{ioError, nil}, wantNo: ErrBadBlock},
		"a volume that is gone":  {errs: []error{ioError}, failsAtRead: 1, want: syscall.EIO, wantNo: ErrBadBlock},
		"a volume that goes now": {errs: []error{ioError, ioError}, failsAtRead: 2, want: syscall.EIO, wantNo: ErrBadBlock},
		"a refusal":              {errs: []error{syscall.EACCES}, want: syscall.EACCES, wantNo: ErrBadBlock},
	} {
		path, _ := randomFile(t, 1)
		dir, file, reads := filepath.Dir(path), must.Value(os.Open(path)), 0
		_, err := readOrDiagnose(file, func() (int, error) {
			if reads++; reads == c.failsAtRead {
				must.Succeed(t, errors.Join(os.Remove(path), os.WriteFile(path, nil, 0o600)))
			}
			return 0, c.errs[reads-1]
		})
		must.Succeed(t, file.Close())
		if left, _ := os.ReadDir(dir); !errors.Is(err, c.want) || errors.Is(err, c.wantNo) || len(left) > 1 {
			t.Errorf("%s: %v, with the files %v", name, err, left)
		}
	}
}
