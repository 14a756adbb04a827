package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
	"github.com/slim-cp/slim-cp/internal/sleep"
)

// fileCheckPeriod is how often a running replica checks the files of its data directory.
const fileCheckPeriod = 2 * time.Second

// fileKeeper notices that the files of a running replica were deleted, replaced or damaged. It writes
// again what the replica has in memory, which is everything but the log. It stops a replica whose
// directory another has replaced.
type fileKeeper struct {
	dir                   *datadir.Dir
	life                  *lifetime
	repairKeys            func() error // nil for a lone replica, which has no membership keys
	takeSnapshot          func(context.Context) error
	logger, limitedLogger hclog.Logger

	logIsGone bool
}

func (k *fileKeeper) run(ctx context.Context) {
	for ticks := sleep.AlignedTicks(fileCheckPeriod); ; {
		select {
		case <-ticks:
		case <-k.dir.SnapshotDue():
		case <-ctx.Done():
			return
		}
		if err := k.dir.CheckReplaced(); err != nil {
			k.life.fail(err)
		} else if k.checkLog() {
			k.repair(ctx)
		}
	}
}

// checkLog reports whether the log's file is in order. It stops the replica if the file is damaged. If
// the file is gone, the replica goes on as with a full disk, so that its state can still be saved.
func (k *fileKeeper) checkLog() bool {
	err := k.dir.Log.CheckFile()
	switch {
	case errors.Is(err, ErrStoreFailed):
		k.life.fail(err)
	case err != nil && !k.logIsGone:
		k.logger.Error("this replica takes no part in Raft without its log: check the disk and its mounts, or put the file back; "+
			`unless a majority still works, run "slim-cp snapshot save --stale FILE" before it stops`, "error", err)
		k.dir.Log.Disk.RecordWrite(err)
	case err == nil && k.logIsGone:
		k.logger.Info("the log is back")
	}
	k.logIsGone = err != nil
	return err == nil
}

func (k *fileKeeper) repair(ctx context.Context) {
	err := k.dir.Mend()
	if k.repairKeys != nil {
		err = errors.Join(err, k.repairKeys())
	}
	if k.dir.SnapshotDamage() != nil {
		ctx, cancel := context.WithTimeout(ctx, logSnapshotTimeout)
		defer cancel()
		err = errors.Join(err, k.takeSnapshot(ctx))
	}
	if err != nil && ctx.Err() == nil {
		k.limitedLogger.Warn("cannot repair the data directory yet", "error", err)
	}
}

// CheckMayWrite returns an error if a path lies in the data directory, and that has been replaced or
// deleted since the start. Whoever writes a file there asks first.
func (r *Replica) CheckMayWrite(path string) error { return r.dir.CheckMayWrite(path) }
