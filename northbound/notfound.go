package northbound

import (
	"fmt"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/text/nearest"
	"github.com/slim-cp/slim-cp/northbound/diagnose"
)

// unknownNodeError returns a not-found error for a node. Like the other errors of this file, it suggests
// what may have been meant.

func unknownNodeError(view *fsm.View, id string) error {
	ids := nearest.Names(view.Nodes(), func(node *fsm.Node) string { return node.ID })
	return fmt.Errorf("node %s %w%s", shortenValue(id), errNotFound, nearest.Hint(id, ids))
}

func unknownGroupError(view *fsm.View, group string) error {
	return fmt.Errorf("group %s %w%s", shortenValue(group), errNotFound, diagnose.GroupHint(view, group))
}

// unknownNameError returns a not-found error for a name, or a prefix of a name.
func unknownNameError(view *fsm.View, text string) error {
	return fmt.Errorf("name %s %w%s", shortenValue(text), errNotFound, diagnose.NameHint(view, text))
}

// checkNodeAndGroupExist returns a not-found error for a node or a group that is not in the state. An empty
// argument is not checked.
func checkNodeAndGroupExist(view *fsm.View, nodeID, group string) error {
	if _, known := view.Node(nodeID); !known && nodeID != "" {
		return unknownNodeError(view, nodeID)
	}
	if _, known := view.Group(group); !known && group != "" && !diagnose.IsGroupConfigured(view, group) {
		return unknownGroupError(view, group)
	}
	return nil
}
