package systemd

import (
	"context"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/internal/sleep"
	"github.com/slim-cp/slim-cp/internal/text/shorten"
)

const (
	// pingsPerTimeout is how often the watchdog is answered within its timeout. With more than the usual
	// two, a busy machine may delay a ping by most of the timeout.
	pingsPerTimeout = 5
	// maxStatusBytes keeps a message within the 4096 bytes that systemd reads.
	maxStatusBytes = 1024
)

// AnswerWatchdog tells systemd that the process is alive, for as long as whyStuck returns "". It returns
// when the context ends, or at once if the unit has no watchdog. If whyStuck blocks, that counts as stuck.
func AnswerWatchdog(ctx context.Context, logger hclog.Logger, whyStuck func() string) {
	timeout, _ := strconv.ParseUint(os.Getenv("WATCHDOG_USEC"), 10, 48) // Without the variable it is 0.
	if pid := os.Getenv("WATCHDOG_PID"); timeout == 0 || pid != "" && pid != strconv.Itoa(os.Getpid()) {
		return
	}
	wasStuck := false
	sleep.Every(ctx, time.Duration(timeout)*time.Microsecond/pingsPerTimeout, func() {
		why := whyStuck()
		if why == "" {
			if err := Notify("WATCHDOG=1"); err != nil {
				logger.Warn("cannot answer the watchdog of systemd", "error", err)
			}
		} else if !wasStuck {
			logger.Error("this process hangs, and systemd will restart it: report the stack dump that follows as a bug", "problem", why)
		}
		wasStuck = why != ""
	})
}

// StatusMessage returns the message for the line that "systemctl status" shows. It keeps only the first
// line of the text, which may quote another machine, since systemd would read a further line as a command.
func StatusMessage(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return "STATUS=" + shorten.Beginning(line, maxStatusBytes)
}
