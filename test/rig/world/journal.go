package world

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"
)

// journal keeps what happens in a world, in order. Goroutines take other turns in each run, so a
// replay may not show a failure again. A nil journal keeps nothing.
type journal struct {
	mu      sync.Mutex
	entries []journalEntry
}

// journalEntry is formatted only if somebody reads it, so its arguments must not change.
type journalEntry struct {
	at     time.Time
	format string
	args   []any
}

func (j *journal) add(format string, args ...any) {
	if j == nil {
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.entries = append(j.entries, journalEntry{time.Now(), format, args})
}

// Write takes one line of the control plane's logger.
func (j *journal) Write(line []byte) (int, error) {
	j.add("%s", string(bytes.TrimSpace(line)))
	return len(line), nil
}

func (j *journal) print(to io.Writer) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	buffer := bufio.NewWriter(to)
	for _, entry := range j.entries {
		fmt.Fprintln(buffer, entry.at.Format("15:04:05.000"), fmt.Sprintf(entry.format, entry.args...))
	}
	return buffer.Flush()
}

// Note adds a line of the test's own to the journal.
func (w *World) Note(line string) { w.journal.add("%s", line) }

// SaveJournal writes the journal to a new temporary file, which outlives the test, and returns its
// path. The world needs Options.Journal.
func (w *World) SaveJournal() (path string, err error) {
	file, err := os.CreateTemp("", "slim-cp-world-*.log")
	if err != nil {
		return "", err
	}
	return file.Name(), errors.Join(w.journal.print(file), file.Close())
}

func (w *World) saveJournalOfFailure() {
	if w.journal == nil || !w.t.Failed() {
		return
	}
	if path, err := w.SaveJournal(); err != nil {
		w.t.Errorf("the journal was not saved: %v", err)
	} else {
		w.t.Logf("the steps, the Raft log and the commands to nodes are in %s", path)
	}
}
