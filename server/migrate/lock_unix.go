//go:build unix

package migrate

import (
	"os"
	"syscall"
)

// locked reports whether another process has a lock on a file. SQLite in WAL mode holds one
// for as long as the database is open. A file system without locks reports none.
func locked(file *os.File) bool {
	lock := syscall.Flock_t{Type: syscall.F_WRLCK}
	return syscall.FcntlFlock(file.Fd(), syscall.F_GETLK, &lock) == nil && lock.Type != syscall.F_UNLCK
}
