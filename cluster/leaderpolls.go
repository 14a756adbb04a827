package cluster

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/slim-cp/slim-cp/internal/sleep"
)

// lonePollInterval is how often a lone replica polls itself, which only tells it its memory limit.
const lonePollInterval = 10 * time.Second

// leaderPoll is the result of one of the leader's polls of all members.
type leaderPoll struct {
	members []MemberStatus
	endedAt time.Time
}

// pollSchedule is what differs between the polls of a lone replica and those of a leader with peers.
type pollSchedule struct {
	interval time.Duration
	// startAutopilot returns the function that acts on each poll of a leadership. It is nil for a lone replica.
	startAutopilot func(ctx context.Context, term uint64) func([]MemberStatus)
}

// runLeaderPolls is the one loop in which a leader polls the members. Autopilot acts on each poll. The limit
// on names and the state's clock read the latest one in goroutines of their own, since their proposals may
// wait for a slow disk. A check before a change of members does not rely on these polls, but polls afresh.
func (r *Replica) runLeaderPolls(ctx context.Context, term uint64, schedule pollSchedule) {
	act := func([]MemberStatus) {}
	if schedule.startAutopilot != nil {
		act = schedule.startAutopilot(ctx, term)
	}
	var latest atomic.Pointer[leaderPoll]
	poll := func() {
		members := r.poller.PollAll(ctx)
		latest.Store(&leaderPoll{members: members, endedAt: time.Now()})
		if ctx.Err() == nil { // The end of the leadership makes every member look silent.
			act(members)
		}
	}
	poll()
	var readers sync.WaitGroup
	defer readers.Wait()
	readers.Go(func() { r.runNameLimitUpdates(ctx, latest.Load) })
	readers.Go(func() { r.runClockCorrection(ctx, latest.Load) })
	sleep.EveryAligned(ctx, schedule.interval, poll)
}
