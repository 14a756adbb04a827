package fsm

import (
	"cmp"
	"slices"
)

// The functions of this file write nodes, links and names together with their indexes, so that the
// indexes always agree with the records.

// setNode stores a node record and updates the indexes. A group joins the graph with its first present
// node, and leaves it with its last.
func (a *applier) setNode(node *Node) {
	old, _ := a.Node(node.ID)
	a.indexSessions(old, node)
	a.indexLostServices(old, node)
	a.nodes.set(node)
	a.updateGroupCounts(old, node)
	if old != nil && old.LastSession.Away != node.LastSession.Away {
		a.updateAwayNames(node.ID)
	}
}

func (a *applier) removeNode(node *Node) {
	a.indexSessions(node, nil)
	a.indexLostServices(node, nil)
	a.nodes.delete(node)
	a.updateGroupCounts(node, nil)
}

// addNodeToFeed adds a node whose sessions or state changed to the change feed.
func (a *applier) addNodeToFeed(id string) { a.changes.Nodes = append(a.changes.Nodes, id) }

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

// isPresentAndConnected reports whether the node is present and has a session, which it needs to get new links.
func isPresentAndConnected(node *Node) bool {
	return node != nil && node.Connected() && node.State == NodePresent
}

func (a *applier) updateGroupCounts(old, node *Node) {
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
	count(&group.Connected, isPresentAndConnected(old), isPresentAndConnected(node))
	count(&group.Dialable, isDialable(old), isDialable(node))
	count(&group.drainedOrAside, isDrainedOrAside(old), isDrainedOrAside(node))
	if group.Name != "" {
		count(&a.present, wasPresent, group.Present > 0)
	}

	setOrDelete(node != nil, a.members, key)
	setOrDelete(isPresentAndConnected(node), a.connected, key)
	setOrDelete(group.Nodes > 0, a.groups, &group)
	a.updateBypass(&group)
	if isPresent := group.Present > 0; isPresent != wasPresent {
		a.updateGraphForGroup(group.Name, isPresent)
	} else if group.Dialable > 0 != wasDialable || a.hasFlowSchema() && group.Connected > 0 != wasConnected {
		a.blockedChanges.groups = append(a.blockedChanges.groups, group.Name)
	}
}

// isDialable reports whether the node is present and has an external endpoint. It need not be connected.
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
	a.markReleasing(before, link)
	pair := pairOf(link.SourceGroup, link.DestGroup)
	switch {
	case before == nil && link.Live() && !link.blocksPair() && !a.Blocked(pair.a, pair.b):
		// The link is new, and paths avoid its pair of groups neither before nor after: nothing to recompute.
	case before == nil, before.Live() != link.Live(), before.blocksPair() != link.blocksPair():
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
	a.setLinkIndexed(link, false)
	a.links.delete(link)
	a.blockedChanges.pairs = append(a.blockedChanges.pairs, pairOf(link.SourceGroup, link.DestGroup))
	a.changes.Links = append(a.changes.Links, LinkChange{LinkID: link.ID, Before: link})
}

// indexLink updates the indexes for a changed link. Most changes of a link affect no index.
func (a *applier) indexLink(before, link *Link) {
	if before != nil && before.SourceNode == link.SourceNode && before.DestNode == link.DestNode &&
		before.SourceGroup == link.SourceGroup && before.DestGroup == link.DestGroup && before.Live() && link.Live() {
		return
	}
	if before != nil {
		a.setLinkIndexed(before, false)
	}
	a.setLinkIndexed(link, true)
}

// setLinkIndexed adds a link to the indexes, or removes it from them.
func (a *applier) setLinkIndexed(link *Link, listed bool) {
	setOrDelete(listed, a.linksOfNode, nodeLinkKey{node: link.SourceNode, link: link.ID})
	if link.DestNode != "" {
		setOrDelete(listed, a.linksOfNode, nodeLinkKey{node: link.DestNode, link: link.ID})
	}
	if !link.Live() {
		setOrDelete(listed, a.former, deletedLinkKeyOf(link))
		return
	}
	pair := pairOf(link.SourceGroup, link.DestGroup)
	pair.linkID = link.ID
	setOrDelete(listed, a.pairs, pair)
	setOrDelete(listed, a.groupLinks, groupLinkKey{group: link.SourceGroup, peer: link.DestGroup})
	setOrDelete(listed, a.groupLinks, groupLinkKey{group: link.DestGroup, peer: link.SourceGroup})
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
	a.clearLostService(name, announcer)
}

// dropAnnouncer removes the announcer at the given position from a name.
func (a *applier) dropAnnouncer(record *NameRecord, at int) {
	a.namesOfNode.delete(nodeNameKey{node: record.Announcers[at].NodeID, name: record.Name})
	left := slices.Delete(slices.Clone(record.Announcers), at, at+1)
	if len(left) == 1 && a.hasSiblingSchema() { // The remaining node will withdraw the name when its route to the removed announcer ends. Replayed has that withdrawal verified first.
		left[0].Replayed = true
	}
	a.setAnnouncers(record.Name, left)
}

// setAnnouncers stores a name's announcers under a new revision. It deletes the name's record if there are none.
func (a *applier) setAnnouncers(name Name, announcers []Announcer) {
	var groupsBefore []string
	var placeBefore instanceLocation
	if before, ok := a.NameRecord(name); ok {
		groupsBefore, placeBefore = before.Groups(), before.location()
	}
	record := newNameRecord(name)
	record.Revision, record.UpdatedAt = a.index(), a.now()
	record.setAnnouncers(announcers)
	record.away = a.allAnnouncersAway(announcers)
	a.updateInstanceLocation(name, placeBefore, record.location())
	setOrDelete(len(announcers) > 0, a.names, record)
	a.changes.Names = append(a.changes.Names, NameChange{Name: name, GroupsBefore: groupsBefore})
}

// setAnnouncer replaces the record of one announcer of a name. No route depends on the changed fields,
// so the name keeps its revision.
func (a *applier) setAnnouncer(record *NameRecord, at int, announcer Announcer) {
	changed := *record
	changed.Announcers = slices.Clone(record.Announcers)
	changed.Announcers[at] = announcer
	a.names.set(&changed)
}
