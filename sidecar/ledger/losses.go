package ledger

import (
	"slices"
	"time"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/southbound/brief"
)

// A node reports a lost link by withdrawing each name that it routed over the link, in a message of its
// own. The first withdrawals make the leader read the node's lists. This file decides which of the
// later ones are news to the leader (protocol H16).
//
// Say that a site loses its link with hub-a:
//
//	The node withdraws                            News   Since
//	one of the first hundred names                yes    the leader has yet to learn of the loss
//	a name that it routed only over hub-a         no     the lists show that the route is gone
//	a name of one of its applications             yes    that application may have ended
//	a name that it also routes over hub-b         yes    the node has now forgotten that route (protocol N6)
//	a name that a command has set since the loss  yes    the same

const (
	// alwaysForwardedWithdrawals is how many withdrawals are forwarded unfiltered after a link is lost.
	// That is enough for a replica to record a burst, after which even a new leader reads the node's
	// route list. The list shows any announcement that the node has dropped under that load (protocol
	// N8).
	alwaysForwardedWithdrawals = 100
	// lossIdleTimeout is the time without a withdrawal after which the next one counts as another lost link.
	lossIdleTimeout = 5 * time.Second
)

// linkLoss tracks the withdrawals that a node sends after losing a link. They are recognized by their
// names, which are not the node's own. The zero value means that no loss is in progress.
type linkLoss struct {
	withdrawals      int
	lastWithdrawalAt time.Time
	// namesWithOtherRoute has the hashes of the names that may have a second route besides the lost one,
	// although the ledger does not show two. It stops growing at maxRoutes.
	namesWithOtherRoute map[uint64]struct{}
}

// listedPeers tracks whether the node has peers now, according to its connection lists. A pod has its
// predecessor for a peer during a rollout, and is alone afterwards.
type listedPeers struct {
	inLastList, inArrivingList bool
}

func (p *listedPeers) recordChunk(chunk *controllerpb.ConnectionListResponse) {
	p.inArrivingList = p.inArrivingList || slices.ContainsFunc(chunk.GetEntries(), isPeer)
	if chunk.GetDone() {
		*p = listedPeers{inLastList: p.inArrivingList}
	}
}

func (p *listedPeers) exist() bool { return p.inLastList || p.inArrivingList }

// IsRedundantWithdrawal reports whether a message of the node only withdraws names of a lost link,
// which earlier withdrawals have already revealed. Call it for each announcement and withdrawal, before
// RecordNotice.
func (l *Ledger) IsRedundantWithdrawal(notice *controllerpb.ConfigurationCommand) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.expireLinkLoss()
	isNews := len(notice.GetRoutesToDelete()) == 0 || len(notice.GetRoutesToSet())+len(notice.GetConnectionsReceived()) > 0
	for _, withdrawn := range notice.GetRoutesToDelete() {
		name, ok := encodeName(withdrawn.GetName())
		if !ok || l.estimatedNames.appCountByName[name] > 0 {
			isNews = true
			continue
		}
		l.startOrExtendLinkLoss()
		l.linkLoss.withdrawals++
		isNews = isNews || !l.hadOnlyLostRoute(name)
	}
	// A node with peers needs every withdrawal forwarded, since its siblings take over each name as it
	// is withdrawn (protocol C16).
	return !isNews && !l.listedPeers.exist() && l.linkLoss.withdrawals > alwaysForwardedWithdrawals
}

func (l *Ledger) expireLinkLoss() {
	if time.Since(l.linkLoss.lastWithdrawalAt) >= lossIdleTimeout {
		l.linkLoss = linkLoss{}
	}
}

// startOrExtendLinkLoss restarts the idle timeout of the current link loss. If none is in progress, it
// starts one, and records the names whose routes are being set by unanswered commands.
func (l *Ledger) startOrExtendLinkLoss() {
	if l.linkLoss.namesWithOtherRoute == nil {
		l.linkLoss.namesWithOtherRoute = map[uint64]struct{}{}
		for _, r := range l.pending {
			l.recordRoutesSetDuringLoss(r.command)
		}
	}
	l.linkLoss.lastWithdrawalAt = time.Now()
}

// recordRoutesSetDuringLoss records that the names whose routes c sets may have another route than the
// lost one. It does nothing if c is nil, or no link loss is in progress.
func (l *Ledger) recordRoutesSetDuringLoss(c *commandSummary) {
	if c == nil || l.linkLoss.namesWithOtherRoute == nil {
		return
	}
	for _, set := range c.routesToSet {
		if name, ok := encodeName(set.GetName()); ok {
			l.linkLoss.addNameWithOtherRoute(brief.HashName(l.seed, []byte(name)))
		}
	}
}

// recordSurvivingRoutes records the names that have lost one route and kept another, according to a new
// route list. Call it before that list replaces the ledger's routes: the ledger then shows only one
// route for such a name, and would mistake it for the lost one.
func (l *Ledger) recordSurvivingRoutes(listed *routeTable) {
	if l.estimatedRoutes == nil {
		return
	}
	l.expireLinkLoss()
	for linkID, hashes := range l.estimatedRoutes.hashesByLink {
		for hash := range hashes {
			if _, isKept := listed.hashesByLink[linkID][hash]; !isKept && listed.countLinksByHash(hash) > 0 {
				l.startOrExtendLinkLoss()
				l.linkLoss.addNameWithOtherRoute(hash)
			}
		}
	}
}

func (s *linkLoss) addNameWithOtherRoute(hash uint64) {
	if len(s.namesWithOtherRoute) < maxRoutes {
		s.namesWithOtherRoute[hash] = struct{}{}
	}
}

// hadOnlyLostRoute reports whether a withdrawn name had no route but the one over the lost link. Such a
// name has one route in the ledger until the next route list, and none afterwards.
func (l *Ledger) hadOnlyLostRoute(name string) bool {
	if !l.hasEstimate() || len(l.linkLoss.namesWithOtherRoute) == maxRoutes {
		return false
	}
	_, isRoutedElsewhere := l.linkLoss.namesWithOtherRoute[brief.HashName(l.seed, []byte(name))]
	return !isRoutedElsewhere && l.estimatedRoutes.countLinks(name) <= 1
}
