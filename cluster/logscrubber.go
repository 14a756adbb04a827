package cluster

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
	"github.com/slim-cp/slim-cp/cluster/internal/raftlog"
	"github.com/slim-cp/slim-cp/internal/sleep"
)

// scrubPeriod is how often a running replica begins to read its log again.
const scrubPeriod = 20 * time.Second

// logScrubber finds damage in the log of a running replica, before a restart or another replica needs
// that part. The replica goes on voting. It saves its state in a snapshot, and repairs itself if a leader
// confirms that. Otherwise it deletes the damaged entries, which the snapshot has replaced.
type logScrubber struct {
	dir                   *datadir.Dir
	logger, limitedLogger hclog.Logger
	suspected             chan struct{} // signalled when Raft has met a damaged entry
	found                 chan struct{} // signalled when damage is first found

	// These fields are set before Raft starts, or else before run.
	raftIndex    *atomic.Uint64 // the last entry that Raft has applied since the last snapshot was restored
	logs         raft.LogStore  // as the library has it, with its cache
	takeSnapshot func(context.Context) error
	// stopForRepair reports whether it has stopped the replica. It is nil for a lone replica.
	stopForRepair func(ctx context.Context, cause error) bool

	damage      atomic.Pointer[raftlog.Damage] // nil while the log counts as sound
	lastMended  atomic.Pointer[raftlog.Damage]
	mendedCount atomic.Int64
}

// LogDamaged returns a channel that is signalled when this replica has found damage in its log. Its next
// start may fail, so one receiver should save the state.
func (r *Replica) LogDamaged() <-chan struct{} { return r.scrubber.found }

// canDoWithout is called when Raft cannot read an entry. It reports whether Raft has applied that entry,
// and the rest of the file still works.
func (s *logScrubber) canDoWithout(index uint64, cause error) bool {
	if index > max(s.raftIndex.Load(), s.dir.InstalledSnapshot().Index) || s.dir.Log.HasFailed() {
		return false
	}
	if s.report(&raftlog.Damage{Err: cause, LastIndex: index}) {
		sleep.Wake(s.suspected)
	}
	return true
}

// report makes damage known, unless some is known already, and returns whether it did.
func (s *logScrubber) report(damage *raftlog.Damage) bool {
	if !s.damage.CompareAndSwap(nil, damage) {
		return false
	}
	s.logger.Error("this replica's log has a fault: check the disk; the replica goes on, and saves its state", "error", damage.Err)
	sleep.Wake(s.found)
	return true
}

func (s *logScrubber) hasDamage() bool { return s.damage.Load() != nil }

// problem returns the damage that is not mended yet, or "".
func (s *logScrubber) problem() string {
	if damage := s.damage.Load(); damage != nil {
		return "it still votes, but may be unable to restart: " + damage.Err.Error()
	}
	return ""
}

// run reads the log until the context ends. All replicas begin at the same times by their clocks, so each
// knows of its own damage before another asks the leader whether it may leave.
func (s *logScrubber) run(ctx context.Context) {
	for {
		select {
		case <-time.After(time.Until(time.Now().Truncate(scrubPeriod).Add(scrubPeriod))):
		case <-s.suspected:
		case <-ctx.Done():
			return
		}
		s.dir.EvictSmallFiles()
		if !s.hasDamage() {
			if found, _ := s.scrub(ctx); found != nil {
				s.report(found)
			}
		}
		if damage := s.damage.Load(); damage != nil {
			s.handle(ctx, damage)
		}
	}
}

// scrub reads the log once, and returns its damage or nil. ok is false if the file is gone or has failed,
// which fileKeeper reports, or if the context has ended.
func (s *logScrubber) scrub(ctx context.Context) (found *raftlog.Damage, ok bool) {
	found, err := s.dir.Log.Scrub(ctx, func() uint64 { return s.dir.NewestSnapshot().Index })
	return found, err == nil
}

// handle makes one attempt to get rid of damage.
func (s *logScrubber) handle(ctx context.Context, damage *raftlog.Damage) {
	saving, cancel := context.WithTimeout(ctx, logSnapshotTimeout)
	defer cancel()
	// After a bad page Raft returns an error although it has the snapshot, since it cannot shorten the log.
	applied := s.raftIndex.Load()
	if err := s.takeSnapshot(saving); err != nil && ctx.Err() == nil && s.dir.NewestSnapshot().Index < applied {
		s.limitedLogger.Warn("cannot save the state of a damaged log yet", "error", err)
	}
	if s.stopForRepair != nil && raftlog.DamageIn(damage.Err) != nil { // A volume that has failed causes no repair.
		// The pauses let replicas that have found damage at the same time see each other as unhealthy.
		if !sleep.For(ctx, fileCheckPeriod) || s.stopForRepair(ctx, damage.Err) || !sleep.For(ctx, fileCheckPeriod) {
			return
		}
	}
	s.mend(ctx, damage)
}

// mend reads the log again, since Raft meets only one entry, and deletes the entries that are damaged. The
// snapshot's compaction may have done that already, or a disk that gave errors may answer again.
func (s *logScrubber) mend(ctx context.Context, damage *raftlog.Damage) {
	found, ok := s.scrub(ctx)
	if !ok {
		return
	}
	if found != nil && (found.LastIndex == 0 || !s.deleteUpTo(found.LastIndex)) {
		s.damage.Store(found)
		return
	}
	s.lastMended.Store(damage)
	s.mendedCount.Add(1)
	s.damage.Store(nil)
	s.logger.Warn("the log is sound again, and a snapshot has what it lost")
}

// deleteUpTo deletes the entries up to an index, if a sound snapshot has them, and reports whether it did.
// The last entry stays, since the library goes on counting it.
func (s *logScrubber) deleteUpTo(index uint64) bool {
	end, err := s.logs.LastIndex()
	if err != nil || index >= end || index > s.dir.NewestSnapshot().Index || s.dir.SnapshotDamage() != nil || s.dir.RestorePending() {
		return false
	}
	return s.logs.DeleteRange(0, index) == nil
}
