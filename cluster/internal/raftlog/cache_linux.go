package raftlog

import (
	"os"

	"golang.org/x/sys/unix"
)

// dropCachedPages makes the next read of a file reach the disk, but for the pages that are mapped.
func dropCachedPages(file *os.File) {
	_ = unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED) // It is only advice.
}
