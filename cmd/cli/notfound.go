package cli

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/internal/text/nearest"
)

// notFound returns the error for an unknown node or group, with a suggestion from the known names.
func notFound(noun, name string, known iter.Seq[string]) error {
	return fmt.Errorf("%s %s not found%s", noun, name, cmp.Or(nearest.Hint(name, known), `: see "`+noun+` list"`))
}

// checkFilter is called for an empty list, and checks that the origin and target filters name known
// nodes or groups. In slim-cp an unknown name is an error, since a script must not mistake a misspelled
// name for a node without links. slimctl only warns, since upstream's tool prints such a list like any
// other.
func (t *commandTree) checkFilter(command *cobra.Command, action string, filter filterFlags) error {
	if filter.origin == "" && filter.target == "" {
		return nil
	}
	nodes, err := t.fetchNodes(command, action)
	if err != nil {
		return err
	}
	// Group names are valid filters too: a list shows two groups that have no link yet as a row with their names.
	known := map[string]bool{"": true, everyNode: true}
	for _, node := range nodes {
		known[node.GetId()], known[node.GetDomain()] = true, true
	}
	for _, id := range []string{filter.origin, filter.target} {
		if known[id] {
			continue
		}
		unknown := fmt.Errorf("%s: %w", action, notFound("node", id, slices.Values(slices.Sorted(maps.Keys(known)))))
		if t.vocabulary.isSlimCP {
			return unknown
		}
		warn(command, unknown.Error())
	}
	return nil
}
