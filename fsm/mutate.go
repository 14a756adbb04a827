package fsm

import (
	"cmp"
	"slices"
)

// The functions of this file are the only ones that write tables, so that the
// indexes always agree with the records.

// setNode stores a node record. Its group comes and goes with the present nodes.
func (a *applier) setNode(node *Node) {
	old, _ := a.Node(node.ID)
	a.indexSessions(old, node)
	a.indexLost(old, node)
	a.nodes.set(node)
	a.countNode(old, node)
	if old != nil && old.LastSession.Away != node.LastSession.Away {
		a.recountAway(node.ID)
	}
}

func (a *applier) removeNode(node *Node) {
	a.indexSessions(node, nil)
	a.indexLost(node, nil)
	a.nodes.delete(node)
	a.countNode(node, nil)
}

// nodeChanged tells the leader's work that a node's sessions or state changed.
func (a *applier) nodeChanged(id string) { a.changes.Nodes = append(a.changes.Nodes, id) }

func (a *applier) indexSessions(old, node *Node) {
	if old != nil {
		for _, session := range old.Sessions {
			a.sessions.delete(sessionKey{name: session.Name})
		}
	}
	if node != nil {
		for _, session := range node.Sessions {
			a.sessions.set(sessionKey{name: session.Name, node: node.ID})
		}
	}
}

// isCandidate reports whether the node may be given new links.
func isCandidate(node *Node) bool {
	return node != nil && node.Connected() && node.State == NodePresent
}

func (a *applier) countNode(old, node *Node) {
	present := func(n *Node) bool { return n != nil && n.State == NodePresent }
	current := cmp.Or(node, old)
	key := groupNodeKey{group: current.Group, node: current.ID}
	group := Group{Name: current.Group}
	if existing, ok := a.Group(current.Group); ok {
		group = *existing
	}
	wasPresent, wasDialable, wasConnected := group.Present > 0, group.Dialable > 0, group.Connected > 0
	count := func(counter *int, was, is bool) {
		if is && !was {
			*counter++
		} else if was && !is {
			*counter--
		}
	}
	count(&group.Nodes, old != nil, node != nil)
	count(&group.Present, present(old), present(node))
	count(&group.Connected, isCandidate(old), isCandidate(node))
	count(&group.Dialable, isDialable(old), isDialable(node))
	count(&group.marked, isMarked(old), isMarked(node))
	if group.Name != "" {
		count(&a.present, wasPresent, group.Present > 0)
	}

	keepIf(node != nil, a.members, key)
	keepIf(isCandidate(node), a.connected, key)
	keepIf(group.Nodes > 0, a.groups, &group)
	a.settleBypass(&group)
	if isPresent := group.Present > 0; isPresent != wasPresent {
		a.regroup(group.Name, isPresent)
	} else if group.Dialable > 0 != wasDialable || a.flows() && group.Connected > 0 != wasConnected {
		a.blockedChanges.groups = append(a.blockedChanges.groups, group.Name)
	}
}

// isDialable reports whether others can dial the node, now or when it is back.
func isDialable(node *Node) bool {
	if node == nil || node.State != NodePresent {
		return false
	}
	_, ok := node.ExternalDetail()
	return ok
}

// setLink stores a link record.
func (a *applier) setLink(link *Link) {
	before, _ := a.Link(link.ID)
	a.links.set(link)
	a.indexLink(before, link)
	a.noteReleasing(before, link)
	pair := pairOf(link.SourceGroup, link.DestGroup)
	switch {
	case before == nil && link.Live() && !link.shunned() && !a.Blocked(pair.a, pair.b):
		// A new link frees its pair, and it was free.
	case before == nil, before.Live() != link.Live(), before.shunned() != link.shunned():
		a.blockedChanges.pairs = append(a.blockedChanges.pairs, pair)
	}
	a.changes.Links = append(a.changes.Links, LinkChange{LinkID: link.ID, Before: before})
}

// changeLink stores a changed copy of a link, since views share the original.
func (a *applier) changeLink(old *Link, change func(*Link)) *Link {
	link := *old
	change(&link)
	a.setLink(&link)
	return &link
}

// removeLink drops a link record at once.
func (a *applier) removeLink(link *Link) {
	a.listLink(link, false)
	a.links.delete(link)
	a.blockedChanges.pairs = append(a.blockedChanges.pairs, pairOf(link.SourceGroup, link.DestGroup))
	a.changes.Links = append(a.changes.Links, LinkChange{LinkID: link.ID, Before: link})
}

// indexLink brings the indexes up to date. Most changes of a link change none of them.
func (a *applier) indexLink(before, link *Link) {
	if before != nil && before.SourceNode == link.SourceNode && before.DestNode == link.DestNode &&
		before.SourceGroup == link.SourceGroup && before.DestGroup == link.DestGroup && before.Live() && link.Live() {
		return
	}
	if before != nil {
		a.listLink(before, false)
	}
	a.listLink(link, true)
}

// listLink enters a link into the indexes, or takes it out of them.
func (a *applier) listLink(link *Link, listed bool) {
	keepIf(listed, a.linksOfNode, nodeLinkKey{node: link.SourceNode, link: link.ID})
	if link.DestNode != "" {
		keepIf(listed, a.linksOfNode, nodeLinkKey{node: link.DestNode, link: link.ID})
	}
	if !link.Live() {
		keepIf(listed, a.former, formerOf(link))
		return
	}
	pair := pairOf(link.SourceGroup, link.DestGroup)
	pair.linkID = link.ID
	keepIf(listed, a.pairs, pair)
	keepIf(listed, a.groupLinks, groupLinkKey{group: link.SourceGroup, peer: link.DestGroup})
	keepIf(listed, a.groupLinks, groupLinkKey{group: link.DestGroup, peer: link.SourceGroup})
}

// appendAnnouncer adds the newest announcer of a name. The list stays in order of age
// (protocol N2).
func (a *applier) appendAnnouncer(name Name, announcer Announcer) {
	var announcers []Announcer
	if record, ok := a.NameRecord(name); ok {
		announcers = slices.Clone(record.Announcers)
	}
	a.namesOfNode.set(nodeNameKey{node: announcer.NodeID, name: name})
	a.setAnnouncers(name, append(announcers, announcer))
	a.serviceReturned(name, announcer)
}

// dropAnnouncer takes an announcer from a name.
func (a *applier) dropAnnouncer(record *NameRecord, at int) {
	a.namesOfNode.delete(nodeNameKey{node: record.Announcers[at].NodeID, name: record.Name})
	left := slices.Delete(slices.Clone(record.Announcers), at, at+1)
	if len(left) == 1 && a.witnesses() { // It withdraws the name when its route to the other one ends.
		left[0].Replayed = true
	}
	a.setAnnouncers(record.Name, left)
}

// setAnnouncers stores who announces a name now; the record goes with the last.
func (a *applier) setAnnouncers(name Name, announcers []Announcer) {
	var groupsBefore []string
	var placeBefore place
	if before, ok := a.NameRecord(name); ok {
		groupsBefore, placeBefore = before.Groups(), before.place()
	}
	record := newNameRecord(name)
	record.Revision, record.UpdatedAt = a.index(), a.now()
	record.setAnnouncers(announcers)
	record.away = a.allAway(announcers)
	a.moveInstance(name, placeBefore, record.place())
	keepIf(len(announcers) > 0, a.names, record)
	a.changes.Names = append(a.changes.Names, NameChange{Name: name, GroupsBefore: groupsBefore})
}

// setAnnouncer changes what is known of an announcer. No route depends on it, so
// the name keeps its revision.
func (a *applier) setAnnouncer(record *NameRecord, at int, announcer Announcer) {
	changed := *record
	changed.Announcers = slices.Clone(record.Announcers)
	changed.Announcers[at] = announcer
	a.names.set(&changed)
}
