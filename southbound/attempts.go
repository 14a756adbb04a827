package southbound

import (
	"cmp"
	"hash/maphash"
	"maps"
	"sync"
	"time"

	"golang.org/x/time/rate"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// This file recognizes the nodes that repeat a refused or delayed registration, and decides which of
// their attempts are logged (protocol A10). A node of SLIM 3.6.1 retries every 2 s, for ever.

const (
	// minRetryGap and maxRetryGap bound the time between two attempts of a node that retries by itself.
	// Closer ones are a node's several streams, and later ones may be an operator's restarts.
	minRetryGap, maxRetryGap = time.Second, 30 * time.Second
	// attemptsToShowRetries is how many such attempts show that a node retries. An operator who
	// restarts an older node twice causes three.
	attemptsToShowRetries = 5
	// maxAttemptSeries bounds the series that are remembered. Each attempt of a further node counts as its first.
	maxAttemptSeries = 20_000

	// maxLoggedReasons is how many changes of its reason's text are logged for one series.
	maxLoggedReasons = 5
	// newReasonBurst and newReasonInterval limit the log lines about first attempts and changed reasons,
	// of all nodes together.
	newReasonBurst, newReasonInterval = 200, time.Minute
	// repeatLogInterval is the time between two log lines about any other attempts, of all nodes together.
	repeatLogInterval = 10 * time.Minute
)

// attemptTracker remembers the recent attempts that this replica has refused or delayed.
type attemptTracker struct {
	seed                        maphash.Seed
	newReasonLines, repeatLines *rate.Limiter

	mu        sync.Mutex
	series    map[uint64]attemptSeries // by the hash of node and code, since a client chooses the length of its id
	sweptAt   time.Time
	notLogged int // the attempts since the last log line
}

// attemptSeries describes the attempts of one node that have failed with one code, at most maxRetryGap apart.
type attemptSeries struct {
	count         int       // the attempts that were at least minRetryGap apart
	countedAt     time.Time // the time of the last of those
	reasonHash    uint64
	loggedReasons int
}

// attempt is what is known of one refused or delayed registration.
type attempt struct {
	isRepeat     bool // the node has just failed with the same code
	showsRetries bool
	isLogged     bool
	// notLogged counts the attempts of all nodes since the last log line. It is set only with isLogged.
	notLogged int
}

func newAttemptTracker() *attemptTracker {
	return &attemptTracker{
		seed:           maphash.MakeSeed(),
		newReasonLines: rate.NewLimiter(rate.Every(newReasonInterval), newReasonBurst),
		repeatLines:    rate.NewLimiter(rate.Every(repeatLogInterval), 1),
		series:         map[uint64]attemptSeries{},
	}
}

// record counts the attempt that has led to a lockout. The host stands for a node that has sent no id.
func (t *attemptTracker) record(lockout *slimcppb.Lockout, host string) attempt {
	key := maphash.Comparable(t.seed, [2]string{cmp.Or(lockout.GetNodeId(), host), lockout.GetCode()})
	reasonHash := maphash.String(t.seed, lockout.GetReason())
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	t.sweep(now)
	series, isRemembered := t.series[key]
	if series.hasEnded(now) {
		series = attemptSeries{}
	}
	result := attempt{isRepeat: series.count > 0}
	if now.Sub(series.countedAt) >= minRetryGap {
		series.count, series.countedAt = series.count+1, now
	}
	result.showsRetries = series.count >= attemptsToShowRetries

	lines := t.repeatLines
	if reasonHash != series.reasonHash && series.loggedReasons < maxLoggedReasons {
		lines, series.reasonHash, series.loggedReasons = t.newReasonLines, reasonHash, series.loggedReasons+1
	}
	if result.isLogged = lines.AllowN(now, 1); result.isLogged {
		result.notLogged, t.notLogged = t.notLogged, 0
	} else {
		t.notLogged++
	}
	if isRemembered || len(t.series) < maxAttemptSeries {
		t.series[key] = series
	}
	return result
}

// sweep forgets the series that have ended. It runs at most once per maxRetryGap. t.mu is held.
func (t *attemptTracker) sweep(now time.Time) {
	if now.Sub(t.sweptAt) >= maxRetryGap {
		t.sweptAt = now
		maps.DeleteFunc(t.series, func(_ uint64, series attemptSeries) bool { return series.hasEnded(now) })
	}
}

func (s attemptSeries) hasEnded(now time.Time) bool { return now.Sub(s.countedAt) > maxRetryGap }
