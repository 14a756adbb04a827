package ledger

import (
	"time"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/southbound/brief"
)

// A node reports a lost link by withdrawing each name that it routed over the link, in a message of its own. The
// first withdrawals make the leader read the node's lists. This file tells which of the others are news (protocol H16).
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
	// firstWithdrawals are news in any case. They are more than a replica takes for a burst, so that a new leader
	// also reads the list of a node that may have dropped an announcement among them (protocol N8).
	firstWithdrawals = 100
	// lossPause is the time without a withdrawal after which the next one is taken to be about another loss.
	lossPause = 5 * time.Second
)

// loss follows the withdrawals of names that are not the node's own. The zero value is no loss.
type loss struct {
	withdrawals int
	lastAt      time.Time
	// routedElsewhere has the hashes of the names that may have a route beside the lost one, although the ledger
	// does not show two. It stops growing at maxRoutes.
	routedElsewhere map[uint64]struct{}
}

// OnlyRepeatsLoss must see each notice before Noticed does. It reports whether a notice says no more than earlier
// ones have: that the node has lost a link.
func (l *Ledger) OnlyRepeatsLoss(notice *controllerpb.ConfigurationCommand) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.expireLoss()
	isNews := len(notice.GetRoutesToDelete()) == 0 || len(notice.GetRoutesToSet())+len(notice.GetConnectionsReceived()) > 0
	for _, withdrawn := range notice.GetRoutesToDelete() {
		name, ok := encode(withdrawn.GetName())
		if !ok || l.lastNames.names[name] > 0 {
			isNews = true
			continue
		}
		l.prolongLoss()
		l.loss.withdrawals++
		isNews = isNews || !l.hadOnlyLostRoute(name)
	}
	// The siblings of a node take over each name as it is withdrawn (protocol C16).
	return !isNews && !l.hasPeers && l.loss.withdrawals > firstWithdrawals
}

func (l *Ledger) expireLoss() {
	if time.Since(l.loss.lastAt) >= lossPause {
		l.loss = loss{}
	}
}

// prolongLoss restarts the pause that ends a loss. If there is no loss, it begins one with the unanswered commands.
func (l *Ledger) prolongLoss() {
	if l.loss.routedElsewhere == nil {
		l.loss.routedElsewhere = map[uint64]struct{}{}
		for _, r := range l.requests {
			l.noteSets(r.command)
		}
	}
	l.loss.lastAt = time.Now()
}

// noteSets adds the names of a command to the present loss, if there is one. The command may be nil.
func (l *Ledger) noteSets(c *command) {
	if c == nil || l.loss.routedElsewhere == nil {
		return
	}
	for _, set := range c.sets {
		if name, ok := encode(set.GetName()); ok {
			l.loss.add(brief.HashName(l.seed, []byte(name)))
		}
	}
}

// noteSurvivors adds to the loss the names that have lost one route and kept another, according to a list that is about
// to replace the ledger's routes. Afterwards the ledger would take the route that has survived for the lost one.
func (l *Ledger) noteSurvivors(listed *routeTable) {
	if l.lastRoutes == nil {
		return
	}
	l.expireLoss()
	for linkID, hashes := range l.lastRoutes.links {
		for hash := range hashes {
			if _, isKept := listed.links[linkID][hash]; !isKept && listed.linksOfHash(hash) > 0 {
				l.prolongLoss()
				l.loss.add(hash)
			}
		}
	}
}

func (s *loss) add(hash uint64) {
	if len(s.routedElsewhere) < maxRoutes {
		s.routedElsewhere[hash] = struct{}{}
	}
}

// hadOnlyLostRoute reports whether the node has no route of a withdrawn name but the one that has ended. The ledger
// has that route until a list has passed, and none afterwards.
func (l *Ledger) hadOnlyLostRoute(name string) bool {
	if !l.hasGuess() || len(l.loss.routedElsewhere) == maxRoutes {
		return false
	}
	_, isRoutedElsewhere := l.loss.routedElsewhere[brief.HashName(l.seed, []byte(name))]
	return !isRoutedElsewhere && l.lastRoutes.linksOf(name) <= 1
}
