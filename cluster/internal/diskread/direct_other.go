//go:build !linux

package diskread

import (
	"os"
	"syscall"
)

// ioErrors are the system's answers for a sector that cannot be read.
var ioErrors = []syscall.Errno{syscall.EIO}

// openDirect returns nil, since this system has no O_DIRECT.
func openDirect(string) *os.File { return nil }

// dropCachedPages does nothing, since this system has no such call.
func dropCachedPages(*os.File) {}
