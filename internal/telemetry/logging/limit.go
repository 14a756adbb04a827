package logging

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
)

const (
	// repeatBurst is how many lines of one kind are logged in a burst. After that, one line is logged
	// per repeatPeriod.
	repeatBurst  = 5
	repeatPeriod = time.Minute
	// maxKinds limits the kinds of lines that are tracked, since peers can use arbitrary names. Beyond
	// the limit, lines with the same logger and message are one kind, whatever their subject.
	maxKinds = 1024
)

// subjectKeys are the log keys that identify what a line is about, and so distinguish kinds of lines.
// Other keys, such as an error, may differ each time and are ignored.
var subjectKeys = map[string]bool{
	"address": true, "candidate": true, "endpoint": true, "file": true, "from": true, "group": true, "id": true, "kind": true,
	"limit": true, "link": true, "listener": true, "name": true, "node": true, "path": true, "peer": true, "problem": true, "removed": true,
	"replica": true, "route": true, "server-id": true, "target": true,
}

// Limit returns a logger that rate-limits lines at or above a level. Each kind of line, defined by its
// logger, message and subject, is limited separately. The next logged line of a kind reports in
// left_out how many were suppressed.
func Limit(logger hclog.Logger, least hclog.Level) hclog.Logger {
	return LimitTo(logger, least, repeatBurst)
}

// LimitTo is like Limit, with a custom burst size for each kind of line.
func LimitTo(logger hclog.Logger, least hclog.Level, burst int) hclog.Logger {
	return filteredLogger{logger, &repeatLimiter{minLevel: least, burst: burst, kinds: map[string]*lineKind{}, sweptAt: time.Now()}}
}

// LeftOut returns how many lines a logger returned by Limit has suppressed.
func LeftOut(logger hclog.Logger) uint64 {
	l, _ := logger.(filteredLogger)
	if r, ok := l.filter.(*repeatLimiter); ok {
		return r.totalLeftOut.Load()
	}
	return 0
}

func (r *repeatLimiter) log(to hclog.Logger, level hclog.Level, message string, args []any) {
	if level < r.minLevel {
		to.Log(level, message, args...)
		return
	}
	if level < to.GetLevel() {
		return // lines below the logger's level do not count as suppressed
	}
	source := to.Name() + ": " + message
	logged, leftOut, ended := r.admitLine(level, source, formatSubjects(to.ImpliedArgs())+formatSubjects(args), time.Now())
	if leftOut > 0 {
		args = append(slices.Clip(args), "left_out", leftOut)
	}
	if logged {
		to.Log(level, message, args...)
	}
	for _, kind := range ended {
		to.Log(kind.level, "lines were left out", "line", hclog.Quote(kind.loggerAndMessage), "left_out", kind.leftOutLines)
	}
}

// formatSubjects formats the key-value pairs whose keys are in subjectKeys.
func formatSubjects(args []any) string {
	var text strings.Builder
	for i := 0; i+1 < len(args); i += 2 {
		if key, ok := args[i].(string); ok && subjectKeys[key] {
			fmt.Fprintf(&text, " %s=%.256v", key, args[i+1])
		}
	}
	return text.String()
}

// repeatLimiter is a filter that rate-limits each kind of line.
type repeatLimiter struct {
	minLevel     hclog.Level
	burst        int
	totalLeftOut atomic.Uint64 // suppressed lines of all kinds

	mu      sync.Mutex
	kinds   map[string]*lineKind
	sweptAt time.Time
}

type lineKind struct {
	level            hclog.Level
	loggerAndMessage string
	periodStartedAt  time.Time // start of the current repeatPeriod
	loggedLines      int       // in the current period
	leftOutLines     int       // suppressed, and not yet reported
}

// admitLine counts a line. It returns whether to log the line, how many lines of its kind were
// suppressed before it, and the expired kinds that have unreported suppressed lines.
func (r *repeatLimiter) admitLine(level hclog.Level, source, about string, now time.Time) (logged bool, leftOut int, ended []lineKind) {
	r.mu.Lock()
	defer r.mu.Unlock()
	name := source + about
	k := r.kinds[name]
	if k == nil {
		if len(r.kinds) >= maxKinds {
			name = source
		}
		if k = r.kinds[name]; k == nil {
			k = &lineKind{level: level, loggerAndMessage: source, periodStartedAt: now}
			r.kinds[name] = k
		}
	}
	if now.Sub(k.periodStartedAt) >= repeatPeriod {
		leftOut = k.leftOutLines
		*k = lineKind{level: level, loggerAndMessage: source, periodStartedAt: now}
		if leftOut > 0 {
			k.loggedLines = r.burst - 1 // the repeats continue, so allow only one line in this period
		}
	}
	if k.loggedLines < r.burst {
		k.loggedLines++
		logged = true
	} else {
		k.leftOutLines++
		r.totalLeftOut.Add(1)
	}
	return logged, leftOut, r.sweep(now)
}

// sweep deletes the kinds whose period began at least two periods ago, and returns those with
// unreported suppressed lines. It runs at most once per period.
func (r *repeatLimiter) sweep(now time.Time) (ended []lineKind) {
	if now.Sub(r.sweptAt) < repeatPeriod {
		return nil
	}
	r.sweptAt = now
	for name, k := range r.kinds {
		if now.Sub(k.periodStartedAt) < 2*repeatPeriod {
			continue
		}
		if k.leftOutLines > 0 {
			ended = append(ended, *k)
		}
		delete(r.kinds, name)
	}
	slices.SortFunc(ended, func(a, b lineKind) int { return strings.Compare(a.loggerAndMessage, b.loggerAndMessage) })
	return ended
}
