package mounts

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"
)

const (
	// isolatedVariable is set in the environment of a process that has its own mount namespace.
	isolatedVariable = "SLIM_CP_TEST_OWN_MOUNTS"
	commandTimeout   = time.Minute
)

// ErrUnsupported means that this user or this machine cannot make a mount.
var ErrUnsupported = errors.New("this machine cannot mount")

// Isolate runs the program again, in the same process and in a mount namespace of its own. So the kernel
// drops all mounts and loop devices even if the process is killed. It returns nil in that second run, and
// ErrUnsupported if there is none. Call it first in TestMain.
func Isolate() error {
	if os.Getenv(isolatedVariable) != "" {
		return nil
	}
	if os.Geteuid() != 0 {
		return fmt.Errorf("%w: it needs root", ErrUnsupported)
	}
	unshare, err := exec.LookPath("unshare")
	if err == nil {
		err = run(unshare, "--mount", "true")
	}
	if err == nil {
		err = syscall.Exec(unshare, append([]string{unshare, "--mount"}, os.Args...), append(os.Environ(), isolatedVariable+"=1"))
	}
	return fmt.Errorf("%w: %w", ErrUnsupported, err)
}

// Bind mounts a folder on top of another.
func Bind(folder, onto string) error { return run("mount", "--bind", folder, onto) }

// Unbind undoes Bind, even while a process has files open there.
func Unbind(onto string) error { return run("umount", "--lazy", onto) }

// run runs a command. Its error has the command's output.
func run(name string, args ...string) error {
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	if output, err := exec.CommandContext(ctx, name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s %q: %w: %s", name, args, err, bytes.TrimSpace(output))
	}
	return nil
}
