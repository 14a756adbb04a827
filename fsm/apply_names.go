package fsm

import (
	"slices"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// announce applies a session's announcements and withdrawals of names (protocol S3, N5).
func (a *applier) announce(command *slimcppb.Announce) Result {
	node, session, err := a.advanceSessionSequence(command.GetSession(), command.GetSequence())
	if err != nil {
		return Result{Err: err}
	}
	defer a.resyncIfBelowLimit(node, a.atNameLimit(node))
	if now, _ := node.CommandSession(); session.HasSidecar && now.Continued && now.Epoch > session.Epoch {
		// This command is from an older session: the sidecar has opened a newer one, and has sent the
		// same announcements there. One of these names may have been withdrawn since, so the leader
		// must read the node's route list.
		a.requestNodeResync(node.ID)
	}
	for _, change := range command.GetChanges() {
		name, err := nameFromProto(change.GetName())
		if err != nil {
			continue // southbound validates names; one bad name must not lose the rest
		}
		switch {
		case !change.GetWithdraw():
			if change.GetReplay() && !session.HasSidecar && a.hasOutlastedSession(name, node.ID, session) {
				a.acquitOfCrash(node.ID)
			}
			a.addAnnouncer(name, node, session.Epoch, change.GetReplay())
		case !change.GetEarly():
			a.withdraw(name, node, session.Epoch)
		}
	}
	return Result{}
}

// hasOutlastedSession reports whether a node has announced a name in an earlier session too. If it repeats
// that name at once, it has only reconnected.
func (a *applier) hasOutlastedSession(name Name, nodeID string, session Session) bool {
	record, at, ok := a.findAnnouncer(name, nodeID)
	return ok && record.Announcers[at].Epoch < session.Epoch
}

// advanceSessionSequence looks up the session of an Announce or ClaimLink, and stores the command's sequence
// number if it is higher than the last one. Both commands share one counter (protocol S3).
func (a *applier) advanceSessionSequence(name *slimcppb.SessionName, sequence uint64) (*Node, Session, error) {
	wanted := sessionNameFromProto(name)
	node, ok := a.SessionNode(wanted)
	if !ok {
		return nil, Session{}, ErrUnknownSession
	}
	at := node.sessionIndex(wanted)
	if sequence <= node.Sessions[at].Sequence {
		return nil, Session{}, ErrStaleSequence
	}
	if node.State != NodePresent {
		return nil, Session{}, ErrSessionEnded
	}
	changed := *node
	changed.Sessions = slices.Clone(node.Sessions)
	changed.Sessions[at].Sequence = sequence
	a.nodes.set(&changed) // the sequence number is in no index, so setNode is not needed
	return &changed, changed.Sessions[at], nil
}

func (a *applier) addAnnouncer(name Name, node *Node, epoch uint64, replay bool) {
	if record, at, ok := a.findAnnouncer(name, node.ID); ok {
		a.announceAgain(record, at, epoch, replay)
		return
	}
	if a.atNameLimit(node) {
		a.changes.KeptOut = append(a.changes.KeptOut, node.ID)
		return
	}
	a.tombstones.delete(&Tombstone{Name: name, Announcer: Announcer{NodeID: node.ID}})
	for range a.tombstonesOf(name) { // A tombstone means that the node may still have a route to a former announcer of the name.
		replay = replay || a.hasSiblingSchema()
		break
	}
	a.appendAnnouncer(name, Announcer{NodeID: node.ID, Group: node.Group, First: a.position, Epoch: epoch, SaidAt: a.index(), Replayed: replay})
}

// announceAgain records that a node has announced a name that it already announces. That changes no
// route, but decides whether a later withdrawal must be checked against the node's route list (protocol
// N7).
func (a *applier) announceAgain(record *NameRecord, at int, epoch uint64, replay bool) {
	changed := record.Announcers[at]
	switch {
	case epoch > changed.Epoch:
		changed.Epoch, changed.Replayed, changed.Repeated = epoch, replay, false
	case epoch == changed.Epoch:
		changed.Repeated = true
	}
	changed.SaidAt, changed.UnverifiedAt = a.index(), 0
	a.clearLostService(record.Name, changed)
	a.setAnnouncer(record, at, changed)
}

// withdraw applies a node's withdrawal of a name. If the node never announced that name, it may have
// lost a link over which it routed the name, so the leader is made to read its route and connection
// lists (protocol N7).
func (a *applier) withdraw(name Name, node *Node, epoch uint64) {
	a.changes.Forgotten = append(a.changes.Forgotten, NodeName{NodeID: node.ID, Name: name})
	record, at, ok := a.findAnnouncer(name, node.ID)
	if !ok {
		a.requestNodeResync(node.ID)
		return
	}
	if epoch < record.Announcers[at].Epoch {
		return // an older session cannot withdraw a newer one's name (protocol S3)
	}
	if announcer := record.Announcers[at]; announcer.Replayed || announcer.Repeated || len(record.Announcers) > 1 {
		// The withdrawal may be false: another application on the node may still serve the name, or the
		// node may only have lost a link over which it routed the name. Its route list decides.
		a.markWithdrawalUnverified(record, at)
		return
	}
	a.removeAnnouncer(record, at)
}

// markWithdrawalUnverified records that a node has withdrawn a name, but keeps the announcement until
// the leader has checked the withdrawal against the node's route list.
func (a *applier) markWithdrawalUnverified(record *NameRecord, at int) {
	changed := record.Announcers[at]
	changed.UnverifiedAt = a.index()
	a.setAnnouncer(record, at, changed)
	if n := len(a.changes.UnverifiedWithdrawals); n == 0 || a.changes.UnverifiedWithdrawals[n-1] != changed.NodeID {
		a.changes.UnverifiedWithdrawals = append(a.changes.UnverifiedWithdrawals, changed.NodeID)
	}
}

// applyRouteListAudit corrects a node's announcements in the state from the names that the leader has
// found in the node's route list (protocol N8). It skips names that the node has announced or withdrawn
// since the list was requested.
func (a *applier) applyRouteListAudit(node *Node, audit *slimcppb.Audit) {
	if node.State != NodePresent {
		return
	}
	defer a.resyncIfBelowLimit(node, a.atNameLimit(node))
	session, _ := node.CommandSession()
	find := func(message *slimcppb.Name) (*NameRecord, int, bool) {
		name, err := nameFromProto(message)
		if err != nil {
			return nil, 0, false
		}
		return a.findAnnouncer(name, node.ID)
	}
	for _, message := range audit.GetPresent() {
		name, err := nameFromProto(message)
		if err != nil {
			continue
		}
		tombstone, gone := a.tombstones.get(&Tombstone{Name: name, Announcer: Announcer{NodeID: node.ID}})
		if _, _, announced := find(message); announced || gone && tombstone.Revision > audit.GetAsked() {
			continue
		}
		a.addAnnouncer(name, node, session.Epoch, true)
	}
	var ended []endedInstance
	for _, message := range audit.GetAbsent() {
		if record, at, ok := find(message); ok && record.Announcers[at].SaidAt <= audit.GetAsked() {
			if a.endedWithRestart(node, record.Announcers[at]) && a.isServing(record.Name, record.Announcers[at]) {
				ended = append(ended, endedInstance{record.Name, record.Announcers[at]})
			}
			a.removeAnnouncer(record, at)
		}
	}
	a.addServicesLostInRestart(node.ID, ended)
	for _, message := range audit.GetKept() {
		if record, at, ok := find(message); ok && record.Announcers[at].UnverifiedAt > 0 && record.Announcers[at].UnverifiedAt <= audit.GetAsked() {
			kept := record.Announcers[at]
			kept.UnverifiedAt = 0
			a.setAnnouncer(record, at, kept)
		}
	}
}

// requestNodeResync makes the leader read a node's route and connection lists. It merges consecutive
// requests for one node, since a node that loses a link withdraws its names one by one.
func (a *applier) requestNodeResync(nodeID string) {
	if n := len(a.changes.Resync); n == 0 || a.changes.Resync[n-1] != nodeID {
		a.changes.Resync = append(a.changes.Resync, nodeID)
	}
}

func (a *applier) removeAnnouncer(record *NameRecord, at int) {
	removed := record.Announcers[at]
	a.tombstones.set(&Tombstone{
		Name: record.Name,
		// The tombstone drops the fields that matter only for a live announcement, as a snapshot does.
		Announcer: Announcer{NodeID: removed.NodeID, Group: removed.Group, First: removed.First, Epoch: removed.Epoch},
		Revision:  a.index(),
		RemovedAt: a.now(),
	})
	a.dropAnnouncer(record, at)
}

// withdrawAllNames withdraws all names of a departing node.
func (a *applier) withdrawAllNames(nodeID string) {
	for _, name := range slices.Collect(a.NamesOf(nodeID)) {
		if record, at, ok := a.findAnnouncer(name, nodeID); ok {
			a.removeAnnouncer(record, at)
		}
	}
}

// findAnnouncer returns the record of a name, and the position of a node among its announcers.
func (t *tables) findAnnouncer(name Name, nodeID string) (record *NameRecord, at int, ok bool) {
	if record, ok = t.NameRecord(name); !ok {
		return nil, 0, false
	}
	at = slices.IndexFunc(record.Announcers, func(announcer Announcer) bool { return announcer.NodeID == nodeID })
	return record, at, at >= 0
}

// purgeTombstones removes the tombstones and deleted links that the leader lists in the command: they
// are old enough, and the nodes have confirmed the removal of their routes or connections.
func (a *applier) purgeTombstones(command *slimcppb.PurgeTombstones) Result {
	for _, key := range command.GetKeys() {
		name, err := nameFromProto(key.GetName())
		if err != nil {
			continue
		}
		wanted := &Tombstone{Name: name, Announcer: Announcer{NodeID: key.GetNodeId()}}
		if tombstone, ok := a.tombstones.get(wanted); ok && tombstone.Revision == key.GetRevision() {
			a.tombstones.delete(tombstone)
		}
	}
	for _, id := range command.GetLinkIds() {
		if link, ok := a.Link(id); ok && link.Gone {
			a.removeLink(link)
		}
	}
	return Result{}
}
