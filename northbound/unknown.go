package northbound

import (
	"fmt"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/diagnose"
	"github.com/slim-cp/slim-cp/internal/nearest"
)

// The errors of this file say that something is not found, and what may have been meant.

func unknownNode(view *fsm.View, id string) error {
	ids := nearest.Names(view.Nodes(), func(node *fsm.Node) string { return node.ID })
	return fmt.Errorf("node %s %w%s", shown(id), errNotFound, nearest.Hint(id, ids))
}

func unknownGroup(view *fsm.View, group string) error {
	return fmt.Errorf("group %s %w%s", shown(group), errNotFound, diagnose.GroupHint(view, group))
}

// unknownName takes a name or the beginning of one.
func unknownName(view *fsm.View, text string) error {
	return fmt.Errorf("name %s %w%s", shown(text), errNotFound, diagnose.NameHint(view, text))
}

// checkKnown refuses a node or a group that the state does not know. Empty ones are not asked for.
func checkKnown(view *fsm.View, nodeID, group string) error {
	if _, known := view.Node(nodeID); !known && nodeID != "" {
		return unknownNode(view, nodeID)
	}
	if _, known := view.Group(group); !known && group != "" && !diagnose.NamedGroup(view, group) {
		return unknownGroup(view, group)
	}
	return nil
}
