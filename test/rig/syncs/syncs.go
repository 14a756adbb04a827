package syncs

import (
	"errors"
	"os/exec"
	"syscall"
	"testing"
	"time"
)

// ErrUnsupported is the error of Start on a system that cannot intercept system calls.
var ErrUnsupported = errors.New("this system cannot intercept syncs")

// Kind is a kind of system call. Several kinds are combined with "|".
type Kind uint8

// The kinds of calls that can be intercepted.
const (
	Sync    Kind = 1 << iota // fsync and fdatasync
	WriteAt                  // pwrite
	Rename                   // renameat and renameat2
	Remove                   // unlinkat
	Write                    // write, also to a pipe or socket, if it has more than 8 bytes
)

// String returns the name of a single kind.
func (k Kind) String() string {
	return map[Kind]string{Sync: "sync", WriteAt: "write", Rename: "rename", Remove: "removal", Write: "write"}[k]
}

// Call is a system call that waits for its answer. It has had no effect yet.
type Call struct {
	Kind Kind
	// Path names the file or directory, and for Rename its old name. A pipe is "pipe:[INODE]".
	Path string
	// Descriptor is a path in /proc that opens the file of a sync or a write, even a deleted file. It is
	// valid until the hook returns.
	Descriptor string
	// Offset and Bytes are the range of a WriteAt.
	Offset, Bytes int64
}

// Answer says what becomes of a call. The zero value lets the kernel run it at once.
type Answer struct {
	// Delay is how much longer the call takes. Other calls do not wait for it.
	Delay time.Duration
	// Skip reports success to the program without running the call.
	Skip bool
	// Errno, unless it is 0, fails the call without running it.
	Errno syscall.Errno
}

// Hook answers a call, which waits meanwhile. Hooks run concurrently, each call in its own goroutine,
// so a hook may block to make a call hang.
type Hook func(Call) Answer

// Starter returns a function that calls Start, for the field Starter in package process.
func Starter(kinds Kind, hook Hook) func(*exec.Cmd) error {
	return func(cmd *exec.Cmd) error { return Start(cmd, kinds, hook) }
}

// Require skips a test on a system that cannot intercept syncs.
func Require(tb testing.TB) {
	tb.Helper()
	if err := checkSupport(); err != nil {
		tb.Skip(err)
	}
}
