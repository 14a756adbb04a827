package resync

// reasonSet has a bit for each Reason.
type reasonSet uint64

// doubtOf returns the reason as a set if only the node's route list can settle it. The other reasons ask
// for no routes, are settled by a sidecar's recall too, or are planned by each driver for itself.
func doubtOf(why Reason) reasonSet {
	switch why {
	case RequestFailed, AssumedRoutes, NamesNotRepeated, UnconfirmedWithdrawal, RouteSweep:
		return 0
	default:
		if reasons[why].reads&withRoutes == 0 {
			return 0
		}
		return 1 << why
	}
}

// Listed says that the route list which began last has become the mirror.
func (s *Schedule) Listed() { s.checking = 0 }

// Doubts returns the reasons for which the mirror still needs a route list. Whoever takes the mirror over owes it.
func (s *Schedule) Doubts() (doubts []Reason) {
	for why := range reasonCount {
		if (s.doubts|s.checking)&(1<<why) != 0 {
			doubts = append(doubts, why)
		}
	}
	return doubts
}
