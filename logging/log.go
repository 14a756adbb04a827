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
	// keptLines is how many lines a Log keeps, and how many may wait for a follower.
	keptLines = 1000
	// maxKeptLine bounds each of them, in bytes.
	maxKeptLine = 4 << 10
)

// Log is the log of a replica. It writes the lines of its level, keeps the last ones, and
// hands lines of any level to followers. Any goroutine may use it.
type Log struct {
	logger hclog.Logger

	mu        sync.Mutex
	level     hclog.Level
	kept      []string
	followers []*Follower
}

// Follower receives lines as they are logged.
type Follower struct {
	Lines chan string
	// Dropped counts the lines that found Lines full.
	Dropped atomic.Uint64

	level  hclog.Level
	filter string
}

// New returns a log in text or JSON. Writes to out must not block.
func New(out io.Writer, level hclog.Level, asJSON bool) *Log {
	l := &Log{level: level}
	// What a loop repeats must not fill the disk, nor hide everything else.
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
func (l *Log) SetLevel(level hclog.Level) { l.change(func() { l.level = level }) }

// Recent returns the last 1,000 lines that were written.
func (l *Log) Recent() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.kept)
}

// Follow delivers the lines of at least a level that contain a text, until stop is called.
// It does not change what is written.
func (l *Log) Follow(level hclog.Level, filter string) (f *Follower, stop func()) {
	f = &Follower{Lines: make(chan string, keptLines), level: level, filter: filter}
	l.change(func() { l.followers = append(l.followers, f) })
	return f, func() {
		l.change(func() { l.followers = slices.DeleteFunc(l.followers, func(other *Follower) bool { return other == f }) })
	}
}

// change has the loggers format only the lines that somebody wants afterwards.
func (l *Log) change(do func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	do()
	lowest := l.level
	for _, f := range l.followers {
		lowest = min(lowest, f.level)
	}
	l.logger.SetLevel(lowest)
}

// deliver hands a line to the followers, and reports whether it is to be written.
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
	l.kept = append(l.kept[max(0, len(l.kept)+1-keptLines):], line)
	return true
}

type levelWriter struct {
	io.Writer
	log *Log
}

// LevelWrite implements hclog.LevelWriter.
func (w levelWriter) LevelWrite(level hclog.Level, line []byte) (int, error) {
	text := strings.ToValidUTF8(string(line[:min(len(line), maxKeptLine)]), "?")
	if !w.log.deliver(level, strings.TrimSuffix(text, "\n")) {
		return len(line), nil
	}
	return w.Write(line)
}
