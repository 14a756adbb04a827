package cluster

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
	"github.com/slim-cp/slim-cp/cluster/internal/health"
	"github.com/slim-cp/slim-cp/internal/sleep"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// This file ends a restore in bounded time. The library waits for a majority for ever, and the cluster
// takes no change meanwhile.

const (
	// restoreReserveBytes is the room that a replica needs beside a restored snapshot, for its log.
	restoreReserveBytes = 1 << 20
	// restoreCheckTimeout is how long a restore waits for a majority that can take it, as just after an election.
	restoreCheckTimeout = 2 * time.Second

	// A majority has minInstallTime to install a restored snapshot, and a second for each installBytesPerSecond.
	minInstallTime        = 2 * time.Minute
	installBytesPerSecond = 1 << 20
	// After installGrace, a follower counts as lost to a restore if maxFailedInstalls have failed in a row.
	installGrace      = 10 * time.Second
	maxFailedInstalls = 3
)

// checkCanRestore refuses a restore unless this leader and a healthy majority have room for it.
func (r *Replica) checkCanRestore(ctx context.Context, received datadir.StagedFile) error {
	size, err := received.Seek(0, io.SeekEnd)
	if err == nil {
		_, err = received.Seek(0, io.SeekStart)
	}
	var present byteCounter
	if err == nil {
		err = r.store.View().Snapshot().Write(&present)
	}
	if err != nil {
		return err
	}
	// The leader also keeps the rewritten file for a while, and the present state for the undo.
	needed := uint64(size) + restoreReserveBytes
	if lack := lackOfRoom(r.dir.FreeBytes(), needed+uint64(size)+uint64(present)); lack != "" {
		return refusef("nothing was restored: the leader %s %s", r.ReplicaID(), lack)
	}
	patience, cancel := context.WithTimeout(ctx, restoreCheckTimeout)
	defer cancel()
	for {
		err := checkMajorityCanRestore(r.poller.PollWith(ctx, r.raft.voters(), &slimcppb.DescribeRequest{WithRoom: true}), r.ReplicaID(), needed)
		if err == nil || !sleep.For(patience, membershipInterval) {
			return err
		}
	}
}

// checkMajorityCanRestore returns an error unless the leader and the healthy voters with room are a majority.
func checkMajorityCanRestore(members []MemberStatus, leaderID string, neededBytes uint64) error {
	var obstacles []string
	voters, able := health.CountVoters(members, func(m MemberStatus) bool {
		obstacle := cmp.Or(m.Problem, lackOfRoom(m.FreeBytes, neededBytes))
		if m.ReplicaID == leaderID || obstacle == "" {
			return true
		}
		obstacles = append(obstacles, m.ReplicaID+": "+obstacle)
		return false
	})
	if able > voters/2 {
		return nil
	}
	return refusef("nothing was restored, since only %d of %d voters could take it: %s", able, voters, strings.Join(obstacles, "; "))
}

// lackOfRoom returns what a disk lacks, or "" if it has the room or does not tell.
func lackOfRoom(free *uint64, needed uint64) string {
	if free == nil || *free >= needed {
		return ""
	}
	return fmt.Sprintf("has %d KiB free on its disk, and needs %d KiB", *free>>10, needed>>10)
}

// byteCounter counts what is written to it.
type byteCounter uint64

func (c *byteCounter) Write(p []byte) (int, error) {
	*c += byteCounter(len(p))
	return len(p), nil
}

// awaitHopelessRestore returns why the restore of a snapshot of some size must be given up, as soon as it
// must, or nil when the context ends.
func (r *Replica) awaitHopelessRestore(ctx context.Context, size int64) error {
	limit := minInstallTime + time.Duration(size/installBytesPerSecond)*time.Second
	if r.followers != nil {
		r.followers.ForgetFailedInstalls()
	}
	// Count the seconds instead of reading the clock, so that a pause of the process ends no restore.
	for waited := time.Second; sleep.For(ctx, time.Second); waited += time.Second {
		voters := r.raft.voters()
		var failing []string
		for _, voter := range voters {
			if r.followers != nil && r.followers.FailedInstalls(voter.ReplicaID) >= maxFailedInstalls {
				failing = append(failing, voter.ReplicaID)
			}
		}
		switch file, took := r.dir.Calls().Hung(); {
		case took >= diskWriteTimeout:
			return fmt.Errorf("a write to %s has taken longer than %s", file, diskWriteTimeout)
		case waited >= installGrace && len(voters)-len(failing) <= len(voters)/2:
			return fmt.Errorf("%s cannot store the snapshot: see their logs", strings.Join(failing, ", "))
		case waited >= limit:
			return fmt.Errorf("no majority has stored the snapshot within %s", limit)
		}
	}
	return nil
}
