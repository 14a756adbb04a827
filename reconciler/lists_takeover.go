package reconciler

import (
	"cmp"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/reconciler/internal/slot"
	"github.com/slim-cp/slim-cp/southbound"
)

const (
	// recentRegistration is the age of a session below which an earlier leader may not have read its
	// lists yet (protocol N8). It is measured by the state's clock.
	recentRegistration = 2 * time.Minute
	// recentReadSpreadSeconds is the time over which a new leader spreads its reads of the route lists
	// of recently registered nodes without links. They come after the nodes with links, since a whole
	// fleet may have registered again just before.
	recentReadSpreadSeconds = 30
)

// verifySchedule spreads out over time the reads of route lists that verify the mirrors which new
// drivers have only guessed. The reads start after minDelay, so that work which has waited for a leader
// goes first.
type verifySchedule struct{ minDelay, perGroup time.Duration }

var (
	verifyAssumed  = verifySchedule{minDelay: 2 * time.Second, perGroup: 80 * time.Millisecond}
	verifyRecalled = verifySchedule{minDelay: 10 * time.Second, perGroup: time.Second}
)

func (p verifySchedule) delay(view *fsm.View, nodeID string) time.Duration {
	const least, most = 8 * time.Second, 10 * time.Minute
	over := min(max(time.Duration(view.GroupCount())*p.perGroup, least), most)
	return p.minDelay + time.Duration(hashModulo(nodeID, int(over.Milliseconds())))*time.Millisecond
}

// planFirstRead decides whether a new driver can begin after reading only the node's connections,
// without its route list, and requests that first read (protocol C15, N8). Route lists are avoided
// because every node lists every name of the fleet, so reading them all costs nodes times names.
func (d *listDriver) planFirstRead(view *fsm.View, node *fsm.Node, warm *warmStart) {
	_, found := d.l.sessionsAtStart[d.session.Name]
	long, linked := view.NameCount() >= d.l.LongList, d.hasLinks(view)
	first := resync.ConnectionsOnlyStart
	switch {
	case d.l.deletionsWait(view).Left > 0 || node.MayHoldOldRoutes():
		first = resync.NewSession
	case linked && long && warm != nil:
		d.useWarmStart(warm)
		if d.hasUnverifiedWithdrawals(view) { // Only the names whose withdrawal needs verifying have to wait for the route list.
			d.readSchedule.RequestAt(resync.UnverifiedWithdrawal, d.createdAt.Add(unverifiedCheckInterval))
		}
	case d.hasUnverifiedWithdrawals(view):
		first = resync.NewSession
	case !linked && long && d.l.ReconcilePeriod > 0:
		d.reliesOnReannouncements = true
		d.readSchedule.RequestAt(resync.NamesNotReannounced, d.createdAt.Add(secondRecheckDelay))
	case !linked && found:
		if view.Clock().Sub(d.session.RegisteredAt) < recentRegistration {
			d.readSchedule.RequestAt(resync.RecentRegistration, d.createdAt.Add(time.Duration(1+hashModulo(d.id, recentReadSpreadSeconds))*time.Second))
		}
	default:
		first = resync.NewSession
	}
	d.readSchedule.Request(first)
}

// useWarmStart makes the driver start from what its predecessor knew of the node's routes. It requests
// the list reads that the predecessor still wanted. If commands must wait for one of these, the warm
// start is not used.
func (d *listDriver) useWarmStart(warm *warmStart) {
	for _, why := range warm.pendingReadReasons {
		d.readSchedule.Request(why)
	}
	if !d.readSchedule.BlocksCommands() {
		d.warmStart = warm
	}
}

// planReadsForStream requests the lists that are needed because of how the node's stream began.
func (d *listDriver) planReadsForStream(first southbound.First) {
	if d.mayHaveDroppedAnnouncements = first.Burst; first.Burst && d.warmStart == nil {
		// The node may have dropped announcements in a burst, and an earlier driver may not have read
		// its route list since. A driver with a warm start reads that list later anyway.
		d.readSchedule.Request(resync.NewSession)
	}
	if first.Continued && d.reliesOnReannouncements {
		// The stream continues from an earlier session, so the node does not announce its names again
		// (protocol S5).
		d.readSchedule.Request(resync.NewSession)
	}
}

// dropWarmStart drops what earlier drivers knew of the node's routes, and requests a read of both its
// lists instead.
func (d *listDriver) dropWarmStart() {
	d.warmStart, d.guessedMirror = nil, nil
	d.readSchedule.Request(resync.NewSession)
}

// hasNameNotReannounced reports whether the state has a name of the node that it has not announced again in
// this session. A node announces all its names when it registers, but not those that ended while it had
// no stream.
func (d *listDriver) hasNameNotReannounced(view *fsm.View) bool {
	hasNames := false
	for name := range view.NamesOf(d.id) {
		if announcer, _ := desired.AnnouncerOf(view, d.id, name); announcer.Epoch != d.session.Epoch {
			return true
		}
		hasNames = true
	}
	return d.session.Resumed && !hasNames // The names of a resumed node may have gone with its previous session.
}

// prepareGuessedMirror guesses the node's routes from the warm start, for the driver's first request to
// check. If no guess can be made, the node's lists are read in full.
func (d *listDriver) prepareGuessedMirror() {
	if d.warmStart == nil || d.guessedMirror != nil {
		return
	}
	if d.guessedMirror = d.guessRoutes(d.warmStart); d.guessedMirror == nil {
		d.dropWarmStart()
	}
}

// ledgerRequest returns the query to the sidecar's ledger that is sent along with a request for the
// node's connections, or nil if none is needed (protocol H10).
func (d *listDriver) ledgerRequest() *slimcppb.RecallRequest {
	switch {
	case !d.session.HasSidecar:
		return nil
	case d.warmStart != nil:
		return &slimcppb.RecallRequest{Names: d.guessedMirror.EncodedUncertainNames(), Refused: d.warmStart.mirror == nil, Pins: true}
	case d.reliesOnReannouncements && !d.mirror.ListsWereRead:
		return &slimcppb.RecallRequest{} // The answer shows whether the sidecar had to announce the node's names again.
	}
	return nil
}

// adoptGuessedMirror builds the driver's first mirror from the guessed routes and the node's listed
// connections, so that route changes need not wait for the node's route list. That list is read later
// in any case. d.mu is held.
func (d *listDriver) adoptGuessedMirror(view *fsm.View, answer *southbound.Answer) slot.Next {
	if fresh, ok := d.guessedMirror.MatchLedger(answer.Connections, answer.Recall.GetRoutes(), d.stateLookups(view)); ok {
		return d.loadMirrorFromLedger(view, fresh, answer.Recall.GetResumed())
	}
	if answer.Recall.GetRoutes() != nil {
		d.l.counters.ledgerQueries.WithLabelValues(resultDiffered).Inc()
	} else if d.session.HasSidecar {
		d.l.counters.ledgerQueries.WithLabelValues(resultUnknown).Inc()
	}
	earlier := d.warmStart.view
	d.warmStart = nil
	assumed := d.guessedMirror.AssumeGuessIsRight(answer.Connections, d.stateLookups(cmp.Or(earlier, view)))
	if !d.mayTrustGuess(earlier, assumed) {
		d.readSchedule.Request(resync.NewSession) // The route list must be read after all. If its checksums match the guess, the routes need not cross the network.
		return slot.Done(slot.Links)
	}
	d.mirror, d.guessedMirror = assumed, nil
	d.readSchedule.UnblockCommands()
	if len(assumed.UncertainNames) > 0 {
		d.readSchedule.Request(resync.VerifyGuessedRoutes)
	}
	d.requestReadAfter(resync.VerifyGuessedRoutes, verifyAssumed.delay(view, d.id))
	return slot.Done(slot.Links)
}

// loadMirrorFromLedger loads the mirror with the routes that the sidecar's ledger has seen the node
// acknowledge. A driver knows no more than that between two route lists either, so the next list can
// wait.
func (d *listDriver) loadMirrorFromLedger(view *fsm.View, fresh map[string]*mirror.Link, resumed bool) slot.Next {
	d.l.counters.ledgerQueries.WithLabelValues(resultMatched).Inc()
	d.readSchedule.UnblockCommands()
	unproven := d.guessedMirror.UnprovenDeletions
	d.loadMirror(view, fresh, true)
	d.mirror.UnprovenDeletions = unproven // The ledger believes each acknowledged deletion, so it cannot prove that a deleted route is really gone.
	d.mirrorIsFromLedger = true
	check := verifyRecalled
	if d.mayHaveDroppedAnnouncements {
		check = verifyAssumed
	}
	d.requestReadAfter(resync.VerifyGuessedRoutes, check.delay(view, d.id))
	if d.reliesOnReannouncements = !resumed; d.reliesOnReannouncements {
		d.requestReadAfter(resync.NamesNotReannounced, firstRecheckDelay)
	}
	return d.proposeObserved(view, nil, nil)
}

// areDialOutcomesRecorded reports whether earlier leaders have already recorded the outcome of dialling
// each of the links, which are those in the stream's first command.
func (d *listDriver) areDialOutcomesRecorded(links []*fsm.Link) bool {
	return d.warmStart != nil && d.warmStart.view != nil && !slices.ContainsFunc(links, func(pushed *fsm.Link) bool {
		link, ok := d.warmStart.view.Link(pushed.ID)
		return ok && link.Status == fsm.LinkPending
	})
}
