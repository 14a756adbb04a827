package resync

import (
	"slices"
	"time"
)

// slowRead is the duration from which a read counts as slow. Commands then get this much time before
// the next read. A node's lists may be requested each second, so a slow node would otherwise be read
// for ever and get no command.
const slowRead = 500 * time.Millisecond

// readMode is a set of flags: which lists are wanted, and whether commands wait for them.
type readMode uint8

const (
	readNothing     readMode = 0
	readConnections readMode = 1
	withRoutes      readMode = 2
	beforeCommands  readMode = 4

	readBoth             = readConnections | withRoutes
	readConnectionsFirst = readConnections | beforeCommands
	readBothFirst        = readBoth | beforeCommands
)

// Schedule merges the requests to read one node's lists of connections and routes. It has no lock and
// no clock. The zero value has no request.
type Schedule struct {
	wantedRead    readMode
	wantedReasons []Reason
	// dueAtByReason has the reads that are scheduled for later, at most one for each reason.
	dueAtByReason map[Reason]time.Time
	// noReadUntil is the end of the pause after a slow read of the node's lists, in which the node gets
	// commands instead.
	noReadUntil time.Time
	// needRouteList has the reasons for which the mirror may be wrong until the node's route list is
	// read. They move to routeListUnderWayFor while that list is being read.
	needRouteList, routeListUnderWayFor reasonSet
}

// Request requests a read of the node's lists. A read that has already begun does not count for it,
// since that read may show an older state.
func (s *Schedule) Request(why Reason) {
	s.wantedRead |= reasons[why].reads
	s.needRouteList |= routeListReasonOf(why)
	if !slices.Contains(s.wantedReasons, why) {
		s.wantedReasons = append(s.wantedReasons, why)
	}
}

// RequestAt schedules a read of the node's lists for a time, unless one for the same reason is due
// earlier. So one read serves many events.
func (s *Schedule) RequestAt(why Reason, at time.Time) {
	s.needRouteList |= routeListReasonOf(why)
	if s.dueAtByReason == nil {
		s.dueAtByReason = map[Reason]time.Time{}
	}
	if earlier, ok := s.dueAtByReason[why]; !ok || at.Before(earlier) {
		s.dueAtByReason[why] = at
	}
}

// PopDue removes and returns the reasons whose time has come. The caller requests those that still
// apply. next is the time of the next reason, or zero if there is none.
func (s *Schedule) PopDue(now time.Time) (due []Reason, next time.Time) {
	for why, at := range s.dueAtByReason {
		if !at.After(now) {
			due = append(due, why)
			delete(s.dueAtByReason, why)
		} else if next.IsZero() || at.Before(next) {
			next = at
		}
	}
	if len(s.dueAtByReason) == 0 {
		s.dueAtByReason = nil // Free the map, since most nodes are idle most of the time.
	}
	slices.Sort(due)
	return due, next
}

// IsReadWanted reports whether a read has been requested and has not begun.
func (s *Schedule) IsReadWanted() bool { return s.wantedRead != readNothing }

// WantsRoutes reports whether the requested read includes the route list.
func (s *Schedule) WantsRoutes() bool { return s.wantedRead&withRoutes != 0 }

// BlocksCommands reports whether no command may be sent before the requested read.
func (s *Schedule) BlocksCommands() bool { return s.wantedRead&beforeCommands != 0 }

// ReadDelay returns how long the requested read must wait, so that the node can take commands after a slow read.
func (s *Schedule) ReadDelay(now time.Time) time.Duration {
	if s.BlocksCommands() {
		return 0
	}
	return max(s.noReadUntil.Sub(now), 0)
}

// BeginRead starts the requested read, and returns whether it covers only the connections, and its
// reasons. If takingOver is true, the driver starts from guessed routes, and first reads only the
// connections, which show what routes to expect. A request for both lists then stays open.
func (s *Schedule) BeginRead(takingOver bool) (connectionsOnly bool, why []Reason) {
	if takingOver && s.WantsRoutes() {
		s.wantedReasons = slices.DeleteFunc(s.wantedReasons, func(reason Reason) bool { return reason == ConnectionsOnlyStart })
		return true, []Reason{ConnectionsOnlyStart}
	}
	connectionsOnly, why = !s.WantsRoutes(), s.wantedReasons
	s.wantedRead, s.wantedReasons = readNothing, nil
	if !connectionsOnly {
		s.needRouteList, s.routeListUnderWayFor = 0, s.routeListUnderWayFor|s.needRouteList
	}
	return connectionsOnly, why
}

// EndRead records that a read of the node's lists has ended. If it was slow, the next read is delayed.
func (s *Schedule) EndRead(began, now time.Time) {
	if now.Sub(began) > slowRead {
		s.noReadUntil = now.Add(slowRead)
	}
}

// UnblockCommands lets commands go on with a mirror that was built from what earlier leaders knew. A
// read that has blocked them stays requested, with both lists.
func (s *Schedule) UnblockCommands() {
	if s.BlocksCommands() {
		s.wantedRead = readBoth
	}
}
