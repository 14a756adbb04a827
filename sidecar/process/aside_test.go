package process

import (
	"bytes"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/sidecar"
)

func directoryWithKey(t *testing.T, name string, mode os.FileMode) Options {
	t.Helper()
	dir := filepath.Join(t.TempDir(), name)
	key := filepath.Join(dir, "node.key")
	if err := os.Mkdir(dir, 0o750); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(key, nil, mode); err != nil {
		t.Fatal(err)
	}
	return Options{Dir: dir, Options: sidecar.Options{Logger: hclog.NewNullLogger()}}
}

func TestStepAsideReachesTheSidecarOfADirectory(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("a long path needs /proc")
	}
	for name, modes := range map[string][2]os.FileMode{"short": {0o600, 0o600}, strings.Repeat("long", 40): {0o640, 0o660}} {
		options := directoryWithKey(t, name, modes[0])
		stop := serveStepAside(sidecar.New(options.Options), options)
		if info, err := os.Stat(filepath.Join(options.Dir, asideSocket)); err != nil || info.Mode().Perm() != modes[1] {
			t.Errorf("the socket is %v, %v; want the mode %v", info, err, modes[1])
		}
		if outcome, err := StepAside(t.Context(), options.Dir); err != nil || !strings.Contains(outcome, "not connected to its sidecar") {
			t.Errorf("%q, %v", outcome, err)
		}
		stop()
		if _, err := StepAside(t.Context(), options.Dir); err == nil || !strings.Contains(err.Error(), "no sidecar answers in "+options.Dir) {
			t.Errorf("without a sidecar: %v", err)
		}
	}
}

func TestSocketOfAKilledSidecarIsReplacedAndThatOfARunningOneStays(t *testing.T) {
	options := directoryWithKey(t, "dir", 0o600)
	killed, err := listenForStepAside(options.Dir)
	if err != nil {
		t.Fatal(err)
	}
	_ = killed.Close()
	defer serveStepAside(sidecar.New(options.Options), options)()

	var log bytes.Buffer
	options.Logger = hclog.New(&hclog.LoggerOptions{Output: &log})
	serveStepAside(sidecar.New(options.Options), options)()
	if _, err := StepAside(t.Context(), options.Dir); err != nil || !strings.Contains(log.String(), "address already in use") {
		t.Errorf("the first sidecar: %v; the second one has logged %q", err, log.String())
	}
}
