package hung

import (
	"os"
	"syscall"
	"testing"
)

// File makes each open of a regular file block until release is called. It takes a write lease, which
// the kernel breaks after 45 s.
func File(t *testing.T, path string) (release func()) {
	t.Helper()
	holder, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	release = func() { _ = holder.Close() }
	t.Cleanup(release)
	if _, _, errno := syscall.Syscall(syscall.SYS_FCNTL, holder.Fd(), syscall.F_SETLEASE, syscall.F_WRLCK); errno != 0 {
		t.Fatal(errno)
	}
	return release
}
