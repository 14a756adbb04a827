package southbound

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/internal/sleep"
)

const (
	// orphanTimeout is how long a replica is without a leader before it ends streams, and orphanSpread
	// the time over which it ends them (protocol D4).
	orphanTimeout = 10 * time.Second
	orphanSpread  = 10 * time.Second
	// leaderElsewhereTimeout bounds the query whether other members have a leader.
	leaderElsewhereTimeout = 2 * time.Second
	// leaderPollInterval is how often a replica checks for a leader while it ends its streams.
	leaderPollInterval = 50 * time.Millisecond
)

// Leadership is a replica's view of the Raft leader. cluster.Replica implements it.
type Leadership interface {
	LeaderKnown() (known bool, since time.Time)
	// LeaderElsewhere reports whether this replica, which knows no leader, can reach
	// a member that has one. It may block until the context ends.
	LeaderElsewhere(ctx context.Context) bool
	// Corruption returns why this replica's state must not be served, or "" if it may.
	Corruption() string
}

// OrphanOptions configures when EndOrphaned ends the streams that no leader can reach.
type OrphanOptions struct {
	Leadership Leadership
	Logger     hclog.Logger
	// Timeout is how long the replica may be without a leader, and Spread the time over which its
	// streams are ended. Each is 10 s if it is 0 (protocol D4).
	Timeout, Spread time.Duration
}

// EndOrphaned ends this replica's streams when it has had no leader for a while although other members
// have one, since that leader cannot reach these nodes. If the replica reaches no member, it ends only
// the streams of sidecars that keep their nodes' links without a replica (protocol D4). It returns when
// the context ends.
func (s *Service) EndOrphaned(ctx context.Context, o OrphanOptions) {
	o.Timeout = cmp.Or(o.Timeout, orphanTimeout)
	o.Spread = cmp.Or(o.Spread, orphanSpread)
	o.Logger = cmp.Or(o.Logger, s.logger)
	var seen leaderSightings
	for sleep.For(ctx, sleep.Aligned(min(time.Second, o.Timeout/4))) {
		reason := o.Leadership.Corruption()
		if known, _ := o.Leadership.LeaderKnown(); known && reason == "" {
			continue // The replica is healthy, so do not collect the streams.
		}
		streams := s.answeredStreams()
		if len(streams) == 0 {
			continue
		}
		if reason != "" {
			o.Logger.Warn("ending the nodes' streams", "streams", len(streams), "within", o.Spread, "reason", reason)
			endStreamsGradually(ctx, streams, o.Spread, errOutOfService)
			continue
		}
		if streams, reason = o.streamsToEnd(ctx, streams, &seen); len(streams) > 0 {
			o.Logger.Warn(reason, "streams", len(streams), "within", o.Spread)
			o.endStreamsUntilLeader(ctx, streams)
		}
	}
}

// leaderSightings records when a replica without a leader first and last found that other members have one.
type leaderSightings struct{ firstAt, lastAt time.Time }

// add records that other members have a leader, and returns for how long that has been observed. The
// time starts over when this replica has lost its leader again, or after longGap without such an
// observation. A shorter gap is ignored, so that an unsteady connection to the members cannot keep the
// streams here for ever.
func (s *leaderSightings) add(leaderLostAt time.Time, longGap time.Duration) time.Duration {
	now := time.Now()
	if s.lastAt.Before(leaderLostAt) || now.Sub(s.lastAt) > longGap {
		s.firstAt = now
	}
	s.lastAt = now
	return now.Sub(s.firstAt)
}

// streamsToEnd returns the streams that end because this replica has been without a leader for too long.
func (o OrphanOptions) streamsToEnd(ctx context.Context, streams []*stream, seen *leaderSightings) (ending []*stream, why string) {
	known, since := o.Leadership.LeaderKnown()
	// Do not query the members yet: one on this side of a new partition still reports a leader for two
	// more seconds.
	if known || time.Since(since) < o.Timeout/4 {
		return nil, ""
	}
	ctx, cancel := context.WithTimeout(ctx, leaderElsewhereTimeout)
	defer cancel()
	// Require that other members have had a leader for most of the timeout, since after a partition
	// heals they can answer before the leader's next heartbeat arrives. A gap between two queries that
	// find a leader restarts that time only if it exceeds Timeout plus Spread, since no member is queried
	// while streams are being ended.
	unreached := o.Leadership.LeaderElsewhere(ctx) && seen.add(since, o.Timeout+o.Spread) >= o.Timeout*3/4
	if known, since = o.Leadership.LeaderKnown(); known || time.Since(since) < o.Timeout {
		return nil, "" // The leader is checked again, since querying the members may have taken seconds.
	}
	if unreached {
		return streams, "no leader is known here while others have one: ending the nodes' streams"
	}
	return slices.DeleteFunc(streams, (*stream).linksEndWithStream), "no leader is known here: ending the sidecars' streams"
}

// endStreamsUntilLeader ends the streams one after the other, until a leader is known again.
func (o OrphanOptions) endStreamsUntilLeader(ctx context.Context, streams []*stream) {
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	watching.Go(func() {
		for sleep.For(ctx, leaderPollInterval) {
			if known, _ := o.Leadership.LeaderKnown(); known {
				cancel()
			}
		}
	})
	endStreamsGradually(ctx, streams, o.Spread, errOrphaned)
}

// answeredStreams returns the streams whose registration has been answered. Ending one costs its node
// only its links, whereas an unanswered node would be lost for good (protocol A1).
func (s *Service) answeredStreams() []*stream {
	s.mu.Lock()
	defer s.mu.Unlock()
	var streams []*stream
	for st := range s.streams {
		select {
		case <-st.registrationAnswered:
			streams = append(streams, st)
		default:
		}
	}
	return streams
}

// endStreamsGradually ends streams one after the other, spread over a time, until the context ends
// (protocol D4).
func endStreamsGradually(ctx context.Context, streams []*stream, spread time.Duration, cause error) {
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
