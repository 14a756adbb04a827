package fsm

import (
	"iter"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// clockBatchRecords is how many records of each kind one SetClockBack command visits.
	clockBatchRecords = 1000
	// maxOldSecretValidity is the longest time for which an operator can keep an old secret valid.
	maxOldSecretValidity = 366 * 24 * time.Hour
)

// setClockBack repairs the times in the state after a leader's clock was ahead (protocol D6).
//
// Say that a leader ran for a second in 2036. The state's clock stays in 2036, and so does the time of
// every record that has changed since, so no departed node expires. The first command sets the clock
// back, and the leader repeats it until TimeAhead finds no such record.
func (a *applier) setClockBack(command *slimcppb.SetClockBack) Result {
	if a.meta.Clock.Sub(a.commandTime()) > ClockTolerance { // Invitations become void, since the wrong clock may have set their expiry.
		a.invitations = a.closeInvitations(invitationVoid, func(*slimcppb.Invitation) bool { return true })
	}
	a.meta.Clock = a.commandTime()
	if a.meta.TreesChangedAt.After(a.meta.Clock) {
		a.meta.TreesChangedAt = a.meta.Clock
	}
	a.setTimesBack(int(min(command.GetPosition(), math.MaxInt32-clockBatchRecords)), clockBatchRecords)
	return Result{}
}

// ClockTolerance is by how much two clocks may differ and still agree.
const ClockTolerance = time.Minute

// TimeAhead returns the position, within its table, of a record that has a time after the state's
// clock. It scans the whole state.
func (t *tables) TimeAhead() (position uint64, found bool) {
	for at := range t.recordsAheadOfClock(0, math.MaxInt32) {
		return uint64(at), true
	}
	return 0, false
}

// setTimesBack lowers to the state's clock all later times in a range of each table: count records,
// starting at position from. It drops the lockouts with such a time.
func (t *tables) setTimesBack(from, count int) {
	for _, mend := range t.recordsAheadOfClock(from, count) {
		mend()
	}
	t.lockouts = slices.DeleteFunc(slices.Clone(t.lockouts), func(l *slimcppb.Lockout) bool { return l.GetUnixNanos() > timeToProto(t.meta.Clock) })
}

// recordsAheadOfClock yields the position of each record in a range that has a time after the state's
// clock, and a function that repairs the record. The audit history keeps its times, since it is
// evidence.
func (t *tables) recordsAheadOfClock(from, count int) iter.Seq2[int, func()] {
	limit := func(times ...*time.Time) (changed bool) {
		for _, at := range times {
			if at.After(t.meta.Clock) {
				*at, changed = t.meta.Clock, true
			}
		}
		return changed
	}
	return func(yield func(int, func()) bool) {
		_ = yieldRepairs(t.nodes, from, count, yield, func(old *Node) (*Node, bool) {
			node := *old
			node.Sessions, node.Failures = slices.Clone(old.Sessions), slices.Clone(old.Failures)
			times := []*time.Time{&node.CreatedAt, &node.StartedAt, &node.DrainedAt, &node.LastSession.At, &node.Lost.At}
			times = append(times, &node.Crash.Lost.At, &node.Crash.ReturnedAt)
			for i := range node.Sessions {
				times = append(times, &node.Sessions[i].RegisteredAt)
			}
			for i := range node.Failures {
				times = append(times, &node.Failures[i].UpdatedAt)
			}
			return &node, limit(times...)
		}) && yieldRepairs(t.links, from, count, yield, func(old *Link) (*Link, bool) {
			link := *old
			return &link, limit(&link.CreatedAt, &link.UpdatedAt, &link.ReachedAt, &link.Losses.Last)
		}) && yieldRepairs(t.names, from, count, yield, func(old *NameRecord) (*NameRecord, bool) {
			record := *old
			return &record, limit(&record.UpdatedAt)
		}) && yieldRepairs(t.tombstones, from, count, yield, func(old *Tombstone) (*Tombstone, bool) {
			tombstone := *old
			return &tombstone, limit(&tombstone.RemovedAt)
		}) && yieldRepairs(t.evictions, from, count, yield, func(eviction Eviction) (Eviction, bool) {
			changed := limit(&eviction.At)
			return eviction, changed
		}) && yieldRepairs(t.secrets, from, count, yield, func(old *Secret) (*Secret, bool) {
			if old.Old.GetUntilUnixNanos() <= timeToProto(t.meta.Clock.Add(maxOldSecretValidity)) {
				return old, false
			}
			secret := *old
			secret.Old = proto.CloneOf(old.Old)
			secret.Old.UntilUnixNanos = timeToProto(t.meta.Clock.Add(time.Hour))
			return &secret, true
		})
	}
}

// yieldRepairs yields, for each record in a range of one table that needs a repair, its position and a
// function that stores the repaired record. mend returns a repaired copy of a record, and whether the
// copy differs.
func yieldRepairs[T any](records table[T], from, count int, yield func(int, func()) bool, mend func(T) (T, bool)) bool {
	for at := from; at < min(records.len(), from+count); at++ {
		old, _ := records.tree.GetAt(at)
		if mended, changed := mend(old); changed && !yield(at, func() { records.set(mended) }) {
			return false
		}
	}
	return true
}
