package northbound

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/nearest"
)

// The errors of this file say that something is not found, and what may have been meant.

func unknownNode(view *fsm.View, id string) error {
	ids := nearest.Names(view.Nodes(), func(node *fsm.Node) string { return node.ID })
	return fmt.Errorf("node %s %w%s", shown(id), errNotFound, nearest.Hint(id, ids))
}

func unknownGroup(view *fsm.View, group string) error {
	return fmt.Errorf("group %s %w%s", shown(group), errNotFound, nearest.Hint(group, groupNames(view)))
}

func groupNames(view *fsm.View) iter.Seq[string] {
	return nearest.Names(view.Groups(), func(group *fsm.Group) string { return group.Name })
}

// unknownName takes a name or the beginning of one.
func unknownName(view *fsm.View, text string) error {
	return fmt.Errorf("name %s %w%s", shown(text), errNotFound, nearest.Hint(strings.TrimSuffix(text, "/"), namesLike(view, text)))
}

// namesLike yields the announced names with as many parts as a text has.
func namesLike(view *fsm.View, text string) iter.Seq[string] {
	count := strings.Count(strings.TrimSuffix(text, "/"), "/") + 1
	return nearest.Names(view.Names(), func(record *fsm.NameRecord) string {
		if name := record.Name; count <= 3 {
			return strings.Join([]string{name.C0, name.C1, name.C2}[:count], "/")
		}
		return record.Name.String()
	})
}

// checkKnown refuses a node or a group that the state does not know. Empty ones are not asked for.
func checkKnown(view *fsm.View, nodeID, group string) error {
	if _, known := view.Node(nodeID); !known && nodeID != "" {
		return unknownNode(view, nodeID)
	}
	if _, known := view.Group(group); !known && group != "" && !namedGroup(view, group) {
		return unknownGroup(view, group)
	}
	return nil
}

// namedGroup reports whether the topology or a secret names a group.
func namedGroup(view *fsm.View, group string) bool {
	return inTopology(view, group) || slices.Contains(view.SecretGroups(), group)
}

func inTopology(view *fsm.View, group string) bool {
	for a, b := range view.WantedPairs() {
		if a == group || b == group {
			return true
		}
	}
	return false
}
