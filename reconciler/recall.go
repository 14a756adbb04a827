package reconciler

import (
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
)

// A handover comes too late for a name that has moved to a sibling already. The accepting end
// of a removed link cannot keep the connection until it has deleted its route, and may be unable
// to delete it (N6). So its siblings give such names up again, and the source ends the connection
// only then (protocol C16).

const (
	// recallLimit bounds the source's wait for siblings that do not answer.
	recallLimit = time.Second
	// recallPause is the wait before the source looks again.
	recallPause = 10 * time.Millisecond
)

// recall asks the node's siblings for the names of its handover of a link. d.mu is held.
func (d *driver) recall(view *fsm.View, linkID string) {
	h := d.l.handovers
	h.locked(func() {
		own := h.byLink[d][linkID]
		if own == nil || own.holders != nil {
			return
		}
		own.holders, own.recallEnds = map[string]struct{}{}, time.Now().Add(recallLimit)
		for id := range view.ConnectedMembers(d.group) {
			if id != d.id {
				own.holders[id] = struct{}{}
				h.wake(id)
			}
		}
		if len(own.holders) > 0 {
			h.recalls[linkID] = own
		}
	})
}

// answerRecalls returns the recalled names that the node has yet to delete, and lets the sources
// go on for which there are none. d.mu is held and the slot is free.
func (d *driver) answerRecalls(view *fsm.View) (names []markedName) {
	h := d.l.handovers
	h.locked(func() {
		for linkID, other := range h.recalls {
			if _, asked := other.holders[d.id]; !asked {
				continue
			}
			before := len(names)
			for _, key := range other.names {
				if name := lookUp(view, key); d.mirror.canDelete(key) && h.recalled(d, name) {
					names = append(names, name)
				}
			}
			if len(names) == before {
				delete(other.holders, d.id)
			}
			if len(other.holders) == 0 {
				delete(h.recalls, linkID)
			}
		}
	})
	return names
}

// withRecalled adds the recalled names that the node has yet to delete to a sorted list.
func (d *driver) withRecalled(view *fsm.View, names []markedName) []markedName {
	recalled := d.answerRecalls(view)
	if len(recalled) == 0 {
		return names
	}
	names = append(names, recalled...)
	slices.SortFunc(names, compareNames)
	return slices.Compact(names)
}

// isRecalled reports whether a node has to give a name up for now.
func (h *handovers) isRecalled(d *driver, name markedName) (recalled bool) {
	h.locked(func() { recalled = h.recalled(d, name) && h.byName[groupName{d.group, name.key}].from != d })
	return recalled
}

// recalled is isRecalled with h.mu held. Several gateways hold a channel by right, so channels stay.
func (h *handovers) recalled(d *driver, name markedName) bool {
	other := h.byName[groupName{d.group, name.key}]
	if other == nil || name.record == nil || isChannel(name.record) {
		return false
	}
	_, asked := other.holders[d.id]
	return asked || other.from == d // the node's own handover of the name hides that of a sibling
}

// recalling reports whether a source has to wait before it ends some connections.
func (h *handovers) recalling(linkIDs []string) (wait bool) {
	h.locked(func() {
		wait = slices.ContainsFunc(linkIDs, func(id string) bool {
			return h.recalls[id] != nil && time.Now().Before(h.recalls[id].recallEnds)
		})
	})
	return wait
}
