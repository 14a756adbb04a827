package diskread

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"syscall"
	"unsafe"
)

// blockBytes is the alignment of a direct read's offset, length and memory. It suits sectors of either size.
const blockBytes = 4 << 10

// File reads a file past the kernel's cache. It is not safe for concurrent use.
type File struct {
	cached *os.File
	direct *os.File // nil if the file system has no direct reads
	buffer []byte   // aligned
}

// Beside returns a reader of a file that is open already, and stays open until after Close. Where the file
// system has no direct reads, it drops the file from the cache instead, which leaves out mapped pages.
func Beside(cached *os.File) *File {
	f := &File{cached: cached}
	if f.direct = openDirect(cached.Name()); f.direct != nil && !f.canReadDirectly() {
		_ = f.Close() // It was only read.
		f.direct = nil
	}
	if f.direct == nil {
		dropCachedPages(cached)
	}
	return f
}

// canReadDirectly reports whether the second descriptor has the same file, and may read it. Some file
// systems accept the flag and refuse the read, and SMB refuses it while the first descriptor has a lock.
func (f *File) canReadDirectly() bool {
	cached, cachedErr := f.cached.Stat()
	direct, directErr := f.direct.Stat()
	isSameFile := cachedErr == nil && directErr == nil && os.SameFile(cached, direct)
	_, err := f.readDirectly(make([]byte, 1), 0)
	reachesDisk := err == nil || isIOError(err)
	return isSameFile && reachesDisk
}

// ReadAt implements io.ReaderAt. The error is ErrBadBlock if only that part of the disk has failed.
func (f *File) ReadAt(p []byte, offset int64) (int, error) {
	if f.direct == nil {
		return Cached{f.cached}.ReadAt(p, offset)
	}
	return readOrDiagnose(f.cached, func() (int, error) { return f.readDirectly(p, offset) })
}

// readDirectly reads the whole blocks that have the wanted bytes.
func (f *File) readDirectly(p []byte, offset int64) (int, error) {
	skipped := int(offset % blockBytes)
	blocks := f.alignedBuffer((skipped + len(p) + blockBytes - 1) / blockBytes * blockBytes)
	n, err := readOnce(f.direct, blocks, offset-int64(skipped))
	if err != nil {
		return 0, err
	}
	if n = copy(p, blocks[min(skipped, n):n]); n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// readOnce makes one call of the system. File.ReadAt would go on after a short read at the file's end, from
// an offset that is not aligned.
func readOnce(file *os.File, p []byte, offset int64) (int, error) {
	n, err := syscall.Pread(int(file.Fd()), p, offset)
	if err != nil {
		return 0, &fs.PathError{Op: "read", Path: file.Name(), Err: err}
	}
	return n, nil
}

func (f *File) alignedBuffer(size int) []byte {
	if len(f.buffer) < size {
		memory := make([]byte, size+blockBytes)
		address := uintptr(unsafe.Pointer(unsafe.SliceData(memory))) //nolint:gosec // It only finds the alignment.
		f.buffer = memory[-address%blockBytes:]
	}
	return f.buffer[:size]
}

// Close closes what Beside has opened.
func (f *File) Close() error {
	if f.direct == nil {
		return nil
	}
	return f.direct.Close()
}

// copyBytes is how much Copy reads at a time.
const copyBytes = 256 << 10

// Copy writes a whole file, as the disk has it, to w.
func Copy(w io.Writer, path string) error {
	cached, err := os.Open(path)
	if err != nil {
		return err
	}
	info, err := cached.Stat()
	if err == nil {
		file := Beside(cached)
		_, err = io.CopyBuffer(w, io.NewSectionReader(file, 0, info.Size()), make([]byte, min(info.Size()+1, copyBytes)))
		err = errors.Join(err, file.Close())
	}
	return errors.Join(err, cached.Close())
}

// Evict makes the next ordinary read of a file reach the disk, unless the file is mapped.
func Evict(path string) {
	if file, err := os.Open(path); err == nil { // That read reports the error.
		dropCachedPages(file)
		_ = file.Close()
	}
}
