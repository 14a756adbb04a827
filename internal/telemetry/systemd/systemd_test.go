package systemd

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/test/rig/must"
)

func TestWatchdogIsAnsweredOnlyWhileNothingIsStuck(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	manager := must.Value(net.ListenPacket("unixgram", path))
	defer manager.Close()
	t.Setenv("NOTIFY_SOCKET", path)
	t.Setenv("WATCHDOG_USEC", "8000")
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var log bytes.Buffer
	problems := []string{"", "a loop hangs", "a loop hangs", "", "the end"}
	AnswerWatchdog(ctx, hclog.New(&hclog.LoggerOptions{Output: &log}), func() string {
		problem := problems[0]
		if len(problems) > 1 {
			problems = problems[1:]
		} else {
			stop()
		}
		return problem
	})
	must.Succeed(t, Notify("END"))
	must.Succeed(t, manager.SetDeadline(time.Now().Add(time.Minute)))
	for _, want := range []string{"WATCHDOG=1", "WATCHDOG=1", "END"} {
		message := make([]byte, 64)
		if n, _, err := manager.ReadFrom(message); err != nil || string(message[:n]) != want {
			t.Fatalf("got %q and %v, want %q", message[:n], err, want)
		}
	}
	if strings.Count(log.String(), "a loop hangs") != 1 {
		t.Errorf("the log is %s", &log)
	}
}

func TestWatchdogOfAnotherProcessIsNotAnswered(t *testing.T) {
	for _, variables := range [][2]string{{"", ""}, {"8000", "1"}} {
		t.Setenv("WATCHDOG_USEC", variables[0])
		t.Setenv("WATCHDOG_PID", variables[1])
		AnswerWatchdog(t.Context(), hclog.NewNullLogger(), func() string { t.Fatalf("asked with %q", variables); return "" })
	}
}

func TestStatusMessageIsOneLine(t *testing.T) {
	if got := StatusMessage("not ready\nREADY=1"); got != "STATUS=not ready" {
		t.Error(got)
	}
}

func TestOnlyTheNamedStreamIsTheJournal(t *testing.T) {
	journal, other := must.Value(os.Create(filepath.Join(t.TempDir(), "a"))), must.Value(os.Create(filepath.Join(t.TempDir(), "b")))
	defer journal.Close()
	defer other.Close()
	id := must.Value(journal.Stat()).Sys().(*syscall.Stat_t)
	t.Setenv("JOURNAL_STREAM", fmt.Sprintf("%d:%d", id.Dev, id.Ino))
	if !IsJournal(journal) || IsJournal(other) || IsJournal(&bytes.Buffer{}) {
		t.Errorf("the journal: %t; another file: %t", IsJournal(journal), IsJournal(other))
	}
}
