package systemd

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"syscall"

	"github.com/hashicorp/go-hclog"
)

// priorities has the syslog priority of each level.
var priorities = map[hclog.Level]int{hclog.Trace: 7, hclog.Debug: 7, hclog.Info: 6, hclog.Warn: 4, hclog.Error: 3}

// IsJournal reports whether systemd has connected a stream to its journal. A child of a service inherits
// the variable that says so, but may write elsewhere.
func IsJournal(stream io.Writer) bool {
	file, ok := stream.(*os.File)
	if !ok || os.Getenv("JOURNAL_STREAM") == "" {
		return false
	}
	info, err := file.Stat()
	if err != nil {
		return false
	}
	id, ok := info.Sys().(*syscall.Stat_t)
	return ok && os.Getenv("JOURNAL_STREAM") == fmt.Sprintf("%d:%d", id.Dev, id.Ino)
}

// WithPriority puts before each line the prefix from which the journal takes its priority.
func WithPriority(level hclog.Level, text []byte) (prefixed []byte) {
	for line := range bytes.Lines(text) {
		prefixed = fmt.Appendf(prefixed, "<%d>%s", priorities[level], line)
	}
	return prefixed
}
