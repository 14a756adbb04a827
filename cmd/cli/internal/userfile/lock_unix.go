//go:build unix

package userfile

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/slim-cp/slim-cp/internal/sleep"
)

// lockTimeout bounds the wait for another command that holds the lock.
const lockTimeout = 15 * time.Second

// LockFolderOf keeps other commands from changing a file until unlock is called. It locks the file's
// folder, since each change replaces the file. If the folder cannot be opened or does not support
// locks, the change proceeds without a lock.
func LockFolderOf(ctx context.Context, path string) (unlock func(), err error) {
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	_ = os.MkdirAll(filepath.Dir(path), 0o700)                                         // A failure shows later, when the file is written.
	folder, err := os.OpenFile(filepath.Dir(path), os.O_RDONLY|syscall.O_DIRECTORY, 0) // Without O_DIRECTORY, a FIFO at that path would block.
	if err != nil {
		return func() {}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()
	for errors.Is(syscall.Flock(int(folder.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK) {
		if !sleep.For(ctx, 10*time.Millisecond) {
			return nil, errors.Join(fmt.Errorf("another command is changing %s: %w", path, ctx.Err()), folder.Close())
		}
	}
	return func() { _ = folder.Close() }, nil
}
