package diskread

import (
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// ioErrors are Linux's answers for a sector that cannot be read, or whose checksum is wrong.
var ioErrors = []syscall.Errno{unix.EIO, unix.ENODATA, unix.EILSEQ, unix.EBADMSG}

// openDirect opens a file for reads past the cache, or returns nil.
func openDirect(path string) *os.File {
	file, _ := os.OpenFile(path, os.O_RDONLY|unix.O_DIRECT, 0) // Ordinary reads remain.
	return file
}

// dropCachedPages makes the next read of a file reach the disk, but for the pages that are mapped.
func dropCachedPages(file *os.File) {
	_ = unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED) // It is only advice.
}
