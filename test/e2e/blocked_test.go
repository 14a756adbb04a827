//go:build e2e

package e2e_test

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/process"
)

// A pipe that nobody reads, or that nobody writes, holds up no command beyond its timeout or a signal.
func TestNoPipeMakesACommandDeaf(t *testing.T) {
	t.Parallel()
	r := process.StartReplica(t, binaries, "")
	for name, script := range map[string]string{
		"a snapshot into a pipe without a reader": `slim-cp snapshot save "$PIPE"`,
		"a snapshot from a pipe without a writer": `slim-cp snapshot restore "$PIPE"`,
		"a token from a pipe without a writer":    `slim-cp status --token-file "$PIPE"`,
		"a snapshot into a full pipe":             `slim-cp snapshot save - >"$FULL"`,
		"a table into a full pipe":                `slim-cp segment list >"$FULL"`,
		"a table of slimctl into a full pipe":     `slimctl controller segment list >"$FULL"`,
	} {
		for how, timeout := range map[string]string{"timeout": "1s", "signal": "10m"} {
			t.Run(name+"/"+how, func(t *testing.T) {
				t.Parallel()
				command := process.Start(t, process.Spec{
					Name: "sh", Path: "sh", Args: []string{"-c", "exec " + script + " --server " + r.Northbound + " --timeout " + timeout},
					Env: []string{"PATH=" + string(binaries), "PIPE=" + namedPipe(t), "FULL=" + fullPipe(t)},
				})
				for deadline := time.Now().Add(commandTime); how == "signal" && !command.Exited() && time.Now().Before(deadline); {
					<-time.After(time.Second)
					_ = syscall.Kill(command.Pid(), syscall.SIGTERM)
				}
				if code, said := command.Wait(t, commandTime), command.Text(process.Stderr); code == 0 || how == "timeout" && !strings.HasPrefix(said, "Error: ") {
					t.Errorf("exit code %d: %s", code, said)
				}
			})
		}
	}
}

func namedPipe(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// fullPipe returns a pipe whose reader takes nothing.
func fullPipe(t *testing.T) string {
	t.Helper()
	path := namedPipe(t)
	pipe, err := syscall.Open(path, os.O_RDWR|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Close(pipe) })
	for err == nil {
		_, err = syscall.Write(pipe, make([]byte, 4096))
	}
	return path
}
