package resync

// reasonSet has a bit for each Reason.
type reasonSet uint64

// routeListReasonOf returns a set with the reason if the mirror may be wrong for it until the node's
// route list is read, so that a succeeding driver must inherit it. Otherwise the set is empty: the
// reason needs no routes, the sidecar's ledger can answer it too, or each driver schedules it for
// itself.
func routeListReasonOf(why Reason) reasonSet {
	switch why {
	case RequestFailed, VerifyGuessedRoutes, NamesNotReannounced, UnverifiedWithdrawal, RouteSweep:
		return 0
	default:
		if reasons[why].reads&withRoutes == 0 {
			return 0
		}
		return 1 << why
	}
}

// OnRoutesListed records that the mirror was loaded from the route list that was requested last, so
// that the reasons for that read are dealt with.
func (s *Schedule) OnRoutesListed() { s.routeListUnderWayFor = 0 }

// ReasonsNeedingRouteList returns the reasons for which the mirror still needs a route list. A driver that takes
// the mirror over must read that list.
func (s *Schedule) ReasonsNeedingRouteList() (stale []Reason) {
	for why := range reasonCount {
		if (s.needRouteList|s.routeListUnderWayFor)&(1<<why) != 0 {
			stale = append(stale, why)
		}
	}
	return stale
}
