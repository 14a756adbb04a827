package process

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/sidecar"
	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/suite"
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
	return Options{Dir: dir, Logger: hclog.NewNullLogger()}
}

func serveStepAside(options Options) (stop func()) {
	s := sidecar.New(options.Options)
	return serveSocket(options, "step-aside", asideSocket, func(ctx context.Context, conn net.Conn) { answerStepAside(ctx, s, conn) })
}

func TestStepAsideWaitsForABusySidecarAndNotForOneThatHangs(t *testing.T) {
	suite.Slow(t)
	t.Parallel()
	busy, hung := directoryWithKey(t, "busy", 0o600), directoryWithKey(t, "hung", 0o600)
	defer must.Value(listenOnSocket(hung.Dir, asideSocket)).Close()
	gaveUp := make(chan struct{})
	defer serveSocket(busy, "step-aside", asideSocket, func(_ context.Context, conn net.Conn) {
		if n, _ := conn.Read(make([]byte, 1)); n > 0 {
			<-gaveUp
			_, _ = io.WriteString(conn, `{"outcome": "at last"}`)
		}
	})()
	go func() {
		defer close(gaveUp)
		for range 2 { // The second wait shows that the first has not ended the other.
			if _, err := StepAside(t.Context(), hung.Dir); !errors.Is(err, ErrHung) {
				t.Errorf("the sidecar that hangs: %v", err)
			}
		}
	}()
	if outcome, err := StepAside(t.Context(), busy.Dir); outcome != "at last" {
		t.Errorf("the busy sidecar: %q, %v", outcome, err)
	}
	<-gaveUp
}

func TestStepAsideReachesTheSidecarOfADirectory(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("a long path needs /proc")
	}
	for name, modes := range map[string][2]os.FileMode{"short": {0o600, 0o600}, strings.Repeat("long", 40): {0o640, 0o660}} {
		options := directoryWithKey(t, name, modes[0])
		stop := serveStepAside(options)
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
	killed, err := listenOnSocket(options.Dir, asideSocket)
	if err != nil {
		t.Fatal(err)
	}
	_ = killed.Close()
	defer serveStepAside(options)()

	var log bytes.Buffer
	options.Logger = hclog.New(&hclog.LoggerOptions{Output: &log})
	serveStepAside(options)()
	if _, err := StepAside(t.Context(), options.Dir); err != nil || !strings.Contains(log.String(), "address already in use") {
		t.Errorf("the first sidecar: %v; the second one has logged %q", err, log.String())
	}
}

func TestStepAsideThatTheSidecarGivesUpIsAnError(t *testing.T) {
	options := directoryWithKey(t, "dir", 0o600)
	defer serveSocket(options, "step-aside", asideSocket, func(_ context.Context, conn net.Conn) {
		if n, _ := conn.Read(make([]byte, 1)); n > 0 {
			_, _ = io.WriteString(conn, `{"error": "7 messages still wait"}`)
		}
	})()
	if outcome, err := StepAside(t.Context(), options.Dir); !errors.Is(err, StepAsideTimeoutError{"7 messages still wait"}) {
		t.Errorf("got %q and %v", outcome, err)
	}
}
