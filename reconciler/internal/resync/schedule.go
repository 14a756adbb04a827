package resync

import (
	"slices"
	"time"
)

// slowRead is how long a read may take before commands get as long a turn after it. Others may ask for a
// node's lists each second, so a slow node would be read for ever and told nothing.
const slowRead = 500 * time.Millisecond

// reading says which lists are wanted, and whether commands wait for them.
type reading uint8

const (
	readNothing     reading = 0
	readConnections reading = 1
	withRoutes      reading = 2
	beforeCommands  reading = 4

	readBoth             = readConnections | withRoutes
	readConnectionsFirst = readConnections | beforeCommands
	readBothFirst        = readBoth | beforeCommands
)

// Schedule merges the requests for one node's lists. It has no lock and no clock. The zero value wants nothing.
type Schedule struct {
	wanted reading
	why    []Reason
	// deadlines are the requests for later, one for each reason.
	deadlines map[Reason]time.Time
	// commandsUntil ends the turn that commands have after a slow read.
	commandsUntil time.Time
	// doubts wait for a route list to begin, and checking for one to be taken.
	doubts, checking reasonSet
}

// Request asks for a read. A read that has begun does not serve it, since that may show an older state.
func (s *Schedule) Request(why Reason) {
	s.wanted |= reasons[why].reads
	s.doubts |= doubtOf(why)
	if !slices.Contains(s.why, why) {
		s.why = append(s.why, why)
	}
}

// RequestAt makes a reason due at a time, unless it is due earlier. So one read serves many events.
func (s *Schedule) RequestAt(why Reason, at time.Time) {
	s.doubts |= doubtOf(why)
	if s.deadlines == nil {
		s.deadlines = map[Reason]time.Time{}
	}
	if earlier, ok := s.deadlines[why]; !ok || at.Before(earlier) {
		s.deadlines[why] = at
	}
}

// Due removes and returns the reasons whose time has come. The caller requests those that still hold.
// The time of the next one is zero if there is none.
func (s *Schedule) Due(now time.Time) (due []Reason, next time.Time) {
	for why, at := range s.deadlines {
		if !at.After(now) {
			due = append(due, why)
			delete(s.deadlines, why)
		} else if next.IsZero() || at.Before(next) {
			next = at
		}
	}
	if len(s.deadlines) == 0 {
		s.deadlines = nil // Most nodes are idle for most of the time.
	}
	slices.Sort(due)
	return due, next
}

// Wanted reports whether a read has been requested and has not begun.
func (s *Schedule) Wanted() bool { return s.wanted != readNothing }

// WantsRoutes reports whether that read has both lists.
func (s *Schedule) WantsRoutes() bool { return s.wanted&withRoutes != 0 }

// BlocksCommands reports whether no command may go out before that read.
func (s *Schedule) BlocksCommands() bool { return s.wanted&beforeCommands != 0 }

// Delay returns how long the read leaves the node to commands.
func (s *Schedule) Delay(now time.Time) time.Duration {
	if s.BlocksCommands() {
		return 0
	}
	return max(s.commandsUntil.Sub(now), 0)
}

// Begin says what is read now, and why. A driver that is taking a node over reads the connections ahead
// of both lists, which stay wanted: the connections say what to expect.
func (s *Schedule) Begin(takingOver bool) (connectionsOnly bool, why []Reason) {
	if takingOver && s.WantsRoutes() {
		s.why = slices.DeleteFunc(s.why, func(reason Reason) bool { return reason == ShortStart })
		return true, []Reason{ShortStart}
	}
	connectionsOnly, why = !s.WantsRoutes(), s.why
	s.wanted, s.why = readNothing, nil
	if !connectionsOnly {
		s.doubts, s.checking = 0, s.checking|s.doubts
	}
	return connectionsOnly, why
}

// End records how long a read has taken.
func (s *Schedule) End(began, now time.Time) {
	if now.Sub(began) > slowRead {
		s.commandsUntil = now.Add(slowRead)
	}
}

// Assume lets commands go on with a mirror that was made of what earlier leaders knew. A read for which
// they have waited stays wanted, with both lists.
func (s *Schedule) Assume() {
	if s.BlocksCommands() {
		s.wanted = readBoth
	}
}
