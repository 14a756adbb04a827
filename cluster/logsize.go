package cluster

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/internal/sleep"
)

const (
	// defaultMaxLogBytes bounds the entries of the log together (protocol X6).
	defaultMaxLogBytes = 256 << 20
	// defaultMaxLogBytesInMemory bounds an in-memory log.
	defaultMaxLogBytesInMemory = 64 << 20
	// minMaxLogBytes is the least that may be set: what can be in flight, several
	// times.
	minMaxLogBytes = 32 << 20
	// logSizePeriod is how often the log's size is looked at. It bounds how far
	// the log grows beyond what makes a snapshot due.
	logSizePeriod = time.Second
	// logSizePauses are the periods to wait after a snapshot that did not shorten the
	// log enough.
	logSizePauses = 10
	// logSnapshotTimeout is how long a snapshot is waited for.
	logSnapshotTimeout = 10 * time.Minute
)

// boundLog keeps the entries of the log within their bound: when three quarters of it
// are in use it has a snapshot written, behind which half of it stays.
func (k *logKeeper) boundLog(ctx context.Context) {
	limit := k.options.MaxLogBytes
	trailing := k.options.trailingLogs
	pause := k.options.logSizePeriod
	for sleep.For(ctx, pause) {
		pause = k.options.logSizePeriod
		// The library writes snapshots of its own too, by the number of entries.
		wanted := min(k.options.trailingLogs, k.dir.Log.Size.Fitting(limit/2))
		if k.dir.Log.Size.Bytes() <= limit/2 {
			wanted = k.options.trailingLogs
		}
		if wanted != trailing {
			if err := k.reloadRaft(func(config *raft.ReloadableConfig) { config.TrailingLogs = wanted }); err != nil {
				k.logger.Warn("could not truncate the log", "error", err)
			}
			trailing = wanted
		}
		if k.dir.Log.Size.Bytes() <= limit/4*3 {
			continue
		}
		if k.shortenLog(ctx); k.dir.Log.Size.Bytes() > limit/4*3 {
			pause *= logSizePauses
		}
	}
}

func (k *logKeeper) shortenLog(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, logSnapshotTimeout)
	defer cancel()
	if err := k.snapshot(ctx); err != nil && ctx.Err() == nil {
		k.repeated.Warn("the log is long, and no snapshot could be written to truncate it", "log_bytes", k.dir.Log.Size.Bytes(), "error", err)
	}
}
