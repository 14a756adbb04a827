package raftnet

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// This file lets an idle leader rest, without a change to the library or on the wire.
//
// The library has two goroutines for each follower. One sends heartbeats, which have no commit index. The
// other sends entries, and without any it repeats an empty request after each CommitTimeout, for ever, so
// that the follower learns of the last commit. A follower is *idle* once it has accepted such a request
// for the whole log. The next one then waits here, and with it that goroutine:
//
//	0 ms      empty request up to index 9    sent; the follower is idle now
//	30 ms     the same again                 held
//	125 ms    heartbeat                      sent, and again every 125 ms
//	900 ms    entry 10 is stored             the held request returns the answer of 0 ms
//	900 ms    entry 10                       sent
//
// The library takes the repeated answer for a contact, which extends the lease once, by less than half of
// it. That is safe: an empty request commits nothing, and reads do not rest on the lease.
const (
	// heartbeatsPerLease is how many heartbeats an idle follower gets at least within the leader's lease.
	heartbeatsPerLease = 4
	// maxIdlePeriod bounds the time between them, however long the lease is. A follower judges a silence
	// by its own timeouts, which may be shorter than its leader's, and by fixed limits of health.
	maxIdlePeriod = 125 * time.Millisecond
	// maxHold bounds the wait of a held request. The leader's probes end it sooner.
	maxHold = time.Minute
)

// idleFollowers holds back the requests that would tell a follower nothing new.
type idleFollowers struct {
	period     time.Duration // between two requests to an idle follower
	maxSilence time.Duration // how long it may answer no new request before the held one is sent

	mu        sync.Mutex
	lastIndex uint64 // of the last entry that this replica has stored
	byID      map[raft.ServerID]*idleFollower
	// snapshotAt has when a follower last took a snapshot. It ignores commit indexes for restoreGrace.
	snapshotAt map[raft.ServerID]time.Time
}

// idleFollower is a follower that has accepted an empty request. idleFollowers.mu guards askedAt.
type idleFollower struct {
	term, index uint64 // of that request
	answer      raft.AppendEntriesResponse
	// askedAt is when the last request that it has answered was sent.
	askedAt time.Time
	// silent fires maxSilence after askedAt. Requests then resume, on a connection of their own, so a
	// lost heartbeat or a long round trip costs no lease.
	silent *time.Timer
	// needed is closed when the library's goroutine has something else to do.
	needed chan struct{}
}

func newIdleFollowers(lease, heartbeatTimeout time.Duration) *idleFollowers {
	period := min(lease/heartbeatsPerLease, maxIdlePeriod)
	maxSilence := 2 * period
	// The library pauses for up to a fifth of the timeout between heartbeats. If that is too long, the held
	// requests take their place.
	if heartbeatTimeout/5 > period {
		maxSilence = period
	}
	return &idleFollowers{
		period: period, maxSilence: maxSilence,
		byID: map[raft.ServerID]*idleFollower{}, snapshotAt: map[raft.ServerID]time.Time{},
	}
}

// isOnlyCommit reports whether a request has no entries, and says that all entries before it are committed.
func isOnlyCommit(request *raft.AppendEntriesRequest) bool {
	return len(request.Entries) == 0 && request.PrevLogEntry != 0 && request.LeaderCommitIndex == request.PrevLogEntry
}

// hold waits while a request only repeats the one that made a follower idle. It returns the answer to that
// one if the library has something else to do by then, and nil if the request has to be sent.
func (f *idleFollowers) hold(id raft.ServerID, request *raft.AppendEntriesRequest) *raft.AppendEntriesResponse {
	f.mu.Lock()
	follower := f.byID[id]
	f.mu.Unlock()
	if follower == nil || !isOnlyCommit(request) || request.Term != follower.term || request.PrevLogEntry != follower.index {
		return nil
	}
	defer f.forget(id) // An answer is repeated only once, or a leader that is cut off would keep its lease.
	select {
	case <-follower.needed:
		return &follower.answer
	case <-follower.silent.C:
	case <-time.After(maxHold):
	}
	return nil
}

// pace delays a heartbeat to an idle follower until its turn. All followers have the same turns, so the
// leader wakes once for them.
func (f *idleFollowers) pace(id raft.ServerID) {
	f.mu.Lock()
	follower := f.byID[id]
	if follower == nil {
		f.mu.Unlock()
		return
	}
	turn := follower.askedAt.Add(f.period - time.Duration(follower.askedAt.UnixNano())%f.period)
	f.mu.Unlock()
	select {
	case <-time.After(time.Until(turn)):
	case <-follower.needed:
	}
}

// recordSuccess notes that a follower has accepted a request that was sent at some time.
func (f *idleFollowers) recordSuccess(
	id raft.ServerID, request *raft.AppendEntriesRequest, answer *raft.AppendEntriesResponse, sentAt time.Time,
) {
	f.mu.Lock()
	defer f.mu.Unlock()
	untilSilent := f.maxSilence - time.Since(sentAt)
	switch follower := f.byID[id]; {
	case isOnlyCommit(request) && request.PrevLogEntry == f.lastIndex && sentAt.Sub(f.snapshotAt[id]) >= restoreGrace:
		f.byID[id] = &idleFollower{
			term: request.Term, index: request.PrevLogEntry, answer: *answer,
			askedAt: sentAt, silent: time.NewTimer(untilSilent), needed: make(chan struct{}),
		}
	case follower != nil:
		follower.askedAt = sentAt
		follower.silent.Reset(untilSilent)
	}
}

// recordSnapshot notes that a follower has just taken a snapshot.
func (f *idleFollowers) recordSnapshot(id raft.ServerID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.snapshotAt[id] = time.Now()
}

// forget lets a held request to a follower go out. Each failure and each new connection calls for that: a
// follower that has restarted lacks its commit index.
func (f *idleFollowers) forget(id raft.ServerID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if follower := f.byID[id]; follower != nil {
		follower.silent.Reset(0)
		delete(f.byID, id)
	}
}

// onStored returns the held requests to the library, since there are entries to send. A request that is
// about to be held returns at once too.
func (f *idleFollowers) onStored(lastIndex uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lastIndex = lastIndex
	f.releaseAll()
}

// onRoleChanged returns the held requests to the library, which cannot interrupt them when it stops leading.
func (f *idleFollowers) onRoleChanged() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lastIndex = 0 // So no follower becomes idle by an answer that is still on its way.
	f.releaseAll()
	clear(f.byID)
	clear(f.snapshotAt)
}

// releaseAll closes the channel needed of each follower. f.mu is held.
func (f *idleFollowers) releaseAll() {
	for _, follower := range f.byID {
		select {
		case <-follower.needed:
		default:
			close(follower.needed)
		}
	}
}
