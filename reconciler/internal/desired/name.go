package desired

import (
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/southbound/note"
)

// Name is a name together with the state's record of who announces it, in some view. Record is nil if
// nobody does.
type Name struct {
	Key    fsm.NameKey
	Record *fsm.NameRecord
}

// LookUp returns a name together with who announces it in a view.
func LookUp(view *fsm.View, key fsm.NameKey) Name {
	record, _ := view.NameRecord(key.Name())
	return Name{key, record}
}

// FromRecord wraps the state's record of an announced name into a Name.
func FromRecord(record *fsm.NameRecord) Name { return Name{record.Key, record} }

// Compare orders names as the state does.
func Compare(a, b Name) int { return a.Key.Name().Compare(b.Key.Name()) }

// ShouldRouteOver reports whether a node should route a name over a link, whether or not that link is up.
func ShouldRouteOver(forwarding fsm.ForwardingLinks, linkID string, name Name) bool {
	isLink := func(link *fsm.Link) bool { return link.ID == linkID }
	return name.Record != nil && slices.ContainsFunc(forwarding.Links(name.Record), isLink)
}

// AnnouncerOf returns a node's announcement of a name.
func AnnouncerOf(view *fsm.View, nodeID string, name fsm.Name) (fsm.Announcer, bool) {
	if record, ok := view.NameRecord(name); ok {
		if at := slices.IndexFunc(record.Announcers, func(a fsm.Announcer) bool { return a.NodeID == nodeID }); at >= 0 {
			return record.Announcers[at], true
		}
	}
	return fsm.Announcer{}, false
}

// InSeveralGroups reports whether several groups announce one id of a name, as the members of a channel do.
func InSeveralGroups(record *fsm.NameRecord) bool {
	return len(record.Announcers) > 1 && len(record.Groups()) > 1
}

// IsPing reports whether a name is one that sidecars announce briefly to ping each other. No link is
// replaced for such a name, since that would cost real messages (protocol H5).
func IsPing(name fsm.Name) bool { return note.IsPingID(name.ID) }
