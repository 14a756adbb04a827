package logging

import (
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"
)

const (
	// maxRecentLines is how many recent lines a Log keeps, and how many lines may be queued for a
	// Follower of the log.
	maxRecentLines = 1000
	// maxRecentLineBytes limits each line that is kept or sent to a Follower of the log.
	maxRecentLineBytes = 4 << 10
)

// Log is a replica's log. It writes the lines at or above its level, keeps the most recent of them, and
// sends lines of any level to subscribers (see Follow). It is safe for concurrent use.
type Log struct {
	logger hclog.Logger

	mu        sync.Mutex
	level     hclog.Level
	recent    []string
	followers []*Follower
}

// Follower receives lines as they are logged.
type Follower struct {
	Lines chan string
	// Dropped counts the lines that were dropped because Lines was full.
	Dropped atomic.Uint64

	level  hclog.Level
	filter string
}

// New returns a log in text or JSON. Writes to out must not block.
func New(out io.Writer, level hclog.Level, asJSON bool) *Log {
	l := &Log{level: level}
	// Rate-limit warnings, so that a loop can neither fill the disk nor drown other lines.
	l.logger = Limit(format(out, levelWriter{out, l}, asJSON).Named("slim-cp"), hclog.Warn)
	l.logger.SetLevel(level)
	return l
}

// Logger returns the root logger.
func (l *Log) Logger() hclog.Logger { return l.logger }

// Level returns the lowest level that is written.
func (l *Log) Level() hclog.Level {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.level
}

// SetLevel sets the lowest level that is written, for all loggers of the log.
func (l *Log) SetLevel(level hclog.Level) { l.updateLevels(func() { l.level = level }) }

// Recent returns the last 1,000 lines that were written.
func (l *Log) Recent() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.recent)
}

// Follow subscribes to the lines that have at least the given level and contain filter, until stop is
// called. It does not change which lines are written to the output.
func (l *Log) Follow(level hclog.Level, filter string) (f *Follower, stop func()) {
	f = &Follower{Lines: make(chan string, maxRecentLines), level: level, filter: filter}
	l.updateLevels(func() { l.followers = append(l.followers, f) })
	return f, func() {
		l.updateLevels(func() { l.followers = slices.DeleteFunc(l.followers, func(other *Follower) bool { return other == f }) })
	}
}

// updateLevels calls do under the lock. It then sets the logger to the lowest level that the log or a
// follower needs, so that no other lines are formatted.
func (l *Log) updateLevels(do func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	do()
	lowest := l.level
	for _, f := range l.followers {
		lowest = min(lowest, f.level)
	}
	l.logger.SetLevel(lowest)
}

// deliver sends a line to each Follower that wants it. If the line is at or above the log's level,
// deliver also keeps it among the recent lines, and returns true.
func (l *Log) deliver(level hclog.Level, line string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range l.followers {
		if level < f.level || !strings.Contains(line, f.filter) {
			continue
		}
		select {
		case f.Lines <- line:
		default:
			f.Dropped.Add(1)
		}
	}
	if level < l.level {
		return false
	}
	l.recent = append(l.recent[max(0, len(l.recent)+1-maxRecentLines):], line)
	return true
}

type levelWriter struct {
	io.Writer
	log *Log
}

// LevelWrite implements hclog.LevelWriter.
func (w levelWriter) LevelWrite(level hclog.Level, line []byte) (int, error) {
	text := strings.ToValidUTF8(string(line[:min(len(line), maxRecentLineBytes)]), "?")
	if !w.log.deliver(level, strings.TrimSuffix(text, "\n")) {
		return len(line), nil
	}
	if out, ok := w.Writer.(hclog.LevelWriter); ok {
		return out.LevelWrite(level, line)
	}
	return w.Write(line)
}
