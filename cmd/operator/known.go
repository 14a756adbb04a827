package operator

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/internal/nearest"
)

// notFound says that there is no such node or group, and what may have been meant.
func notFound(noun, name string, known iter.Seq[string]) error {
	return fmt.Errorf("%s %s not found%s", noun, name, cmp.Or(nearest.Hint(name, known), `: see "`+noun+` list"`))
}

// checkFilter says whether a list is empty because a filter names what nobody knows. It
// is an error, for a script must not take a misspelled name for a node without links;
// slimctl warns, since upstream's answers such a list as any other.
func (t *tree) checkFilter(command *cobra.Command, action string, filter filterFlags) error {
	if filter.origin == "" && filter.target == "" {
		return nil
	}
	nodes, _, err := t.fetchNodes(command, action)
	if err != nil {
		return err
	}
	// Pairs of groups without a link are found by their names.
	known := map[string]bool{"": true, everyNode: true}
	for _, node := range nodes {
		known[node.GetId()], known[node.GetDomain()] = true, true
	}
	for _, id := range []string{filter.origin, filter.target} {
		if known[id] {
			continue
		}
		unknown := fmt.Errorf("%s: %w", action, notFound("node", id, slices.Values(slices.Sorted(maps.Keys(known)))))
		if t.vocabulary.ownTables {
			return unknown
		}
		warn(command, unknown.Error())
	}
	return nil
}
