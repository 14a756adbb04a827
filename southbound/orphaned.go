package southbound

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/southbound/retry"
)

const (
	// orphanTimeout and orphanSpread are the times of protocol D4.
	orphanTimeout = 10 * time.Second
	orphanSpread  = 10 * time.Second
	// elsewhereTimeout bounds the question whether others have a leader.
	elsewhereTimeout = 2 * time.Second
	// leaderPollInterval is how often it is looked whether there is a leader again.
	leaderPollInterval = 50 * time.Millisecond
)

// Leadership is what a replica knows of its leader. cluster.Replica is one.
type Leadership interface {
	LeaderKnown() (known bool, since time.Time)
	// LeaderElsewhere reports whether this replica, which knows no leader, can reach
	// a member that has one. It may block until the context ends.
	LeaderElsewhere(ctx context.Context) bool
	// Corruption says why this replica's state must not be served, "" if it may.
	Corruption() string
}

// OrphanOptions say when streams end that no leader reaches.
type OrphanOptions struct {
	Leadership Leadership
	Logger     hclog.Logger
	// Timeout and Spread are 10 s if they are 0 (protocol D4).
	Timeout, Spread time.Duration
}

// EndOrphaned ends the streams of this replica when it has had no leader for a
// while although others have one: their leader cannot reach these nodes. A replica
// that reaches nobody ends only those of sidecars that hold (protocol D4). It returns when
// the context ends.
func (s *Service) EndOrphaned(ctx context.Context, o OrphanOptions) {
	o.Timeout = cmp.Or(o.Timeout, orphanTimeout)
	o.Spread = cmp.Or(o.Spread, orphanSpread)
	o.Logger = cmp.Or(o.Logger, s.logger)
	var seen sightings
	for retry.Pause(ctx, min(time.Second, o.Timeout/4)) {
		reason := o.Leadership.Corruption()
		if known, _ := o.Leadership.LeaderKnown(); known && reason == "" {
			continue // without a pass over all streams
		}
		streams := s.answeredStreams()
		if len(streams) == 0 {
			continue
		}
		if reason != "" {
			o.Logger.Warn("ending the nodes' streams", "streams", len(streams), "within", o.Spread, "reason", reason)
			shed(ctx, streams, o.Spread, errCorrupt)
			continue
		}
		if streams, reason = o.orphaned(ctx, streams, &seen); len(streams) > 0 {
			o.Logger.Warn(reason, "streams", len(streams), "within", o.Spread)
			o.shed(ctx, streams)
		}
	}
}

// sightings are the times at which a replica without a leader has found that other members have one.
type sightings struct{ first, last time.Time }

// add notes a sighting, and returns for how long they have gone on. They begin anew with each loss of
// the leader, and after a long gap. A short gap does not count, so that an unsteady connection cannot
// keep the streams here for ever.
func (s *sightings) add(leaderLostAt time.Time, longGap time.Duration) time.Duration {
	now := time.Now()
	if s.last.Before(leaderLostAt) || now.Sub(s.last) > longGap {
		s.first = now
	}
	s.last = now
	return now.Sub(s.first)
}

// orphaned returns the streams that end because this replica has been without a leader for too long.
func (o OrphanOptions) orphaned(ctx context.Context, streams []*stream, seen *sightings) (ending []*stream, why string) {
	known, since := o.Leadership.LeaderKnown()
	// A member on the same side of a new partition says for two more seconds that it has a leader.
	if known || time.Since(since) < o.Timeout/4 {
		return nil, ""
	}
	ctx, cancel := context.WithTimeout(ctx, elsewhereTimeout)
	defer cancel()
	// When a partition heals, the other members can answer before the leader's next heartbeat arrives.
	// So they must have had a leader for most of the timeout. Nobody is asked while the sidecars'
	// streams end, so a gap is long only if it exceeds the spread too.
	unreached := o.Leadership.LeaderElsewhere(ctx) && seen.add(since, o.Timeout+o.Spread) >= o.Timeout*3/4
	if known, since = o.Leadership.LeaderKnown(); known || time.Since(since) < o.Timeout {
		return nil, "" // The question may have taken seconds.
	}
	if unreached {
		return streams, "no leader is known here while others have one: ending the nodes' streams"
	}
	return slices.DeleteFunc(streams, (*stream).carriesLinks), "no leader is known here: ending the sidecars' streams"
}

// shed ends the streams one after the other, until a leader is known again.
func (o OrphanOptions) shed(ctx context.Context, streams []*stream) {
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	watching.Go(func() {
		for retry.Pause(ctx, leaderPollInterval) {
			if known, _ := o.Leadership.LeaderKnown(); known {
				cancel()
			}
		}
	})
	shed(ctx, streams, o.Spread, errOrphaned)
}

// answeredStreams are those whose end costs their node nothing but its links: one
// that has not been answered would be lost for good (protocol A1).
func (s *Service) answeredStreams() []*stream {
	s.mu.Lock()
	defer s.mu.Unlock()
	var streams []*stream
	for st := range s.streams {
		select {
		case <-st.answered:
			streams = append(streams, st)
		default:
		}
	}
	return streams
}

// shed ends streams one after the other, spread over a time, until the context ends
// (protocol D4).
func shed(ctx context.Context, streams []*stream, spread time.Duration, cause error) {
	rand.Shuffle(len(streams), func(i, j int) { streams[i], streams[j] = streams[j], streams[i] })
	ticks := time.Tick(max(spread/time.Duration(len(streams)+1), time.Millisecond))
	for _, st := range streams {
		select {
		case <-ticks:
			st.end(cause)
		case <-ctx.Done():
			return
		}
	}
}
