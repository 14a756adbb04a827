//go:build e2e

package scale_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/process"
)

// sidecarProcess is a process of "slim-cp sidecar".
type sidecarProcess struct {
	*process.Process
	dir, listen string
}

func startSidecar(tb testing.TB, binaries process.Binaries, settings string) *sidecarProcess {
	s := &sidecarProcess{dir: filepath.Join(tb.TempDir(), "dir"), listen: process.Loopback(process.FreePort(tb))}
	s.Process = process.Start(tb, process.Spec{
		Name: "sidecar", Path: binaries.Path("slim-cp"), LogLines: 5,
		Args: []string{"sidecar", "--config", fileWith(tb, settings), "--dir", s.dir, "--listen", s.listen},
	})
	s.WaitFor(tb, "start", time.Minute, func(line process.Line) bool {
		return strings.Contains(line.Text, "waiting for the node")
	})
	return s
}

func fileWith(tb testing.TB, text string) string {
	path := filepath.Join(tb.TempDir(), "config.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		tb.Fatal(err)
	}
	return path
}
