package cli

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
)

// The flags that filter and sort slim-cp's lists. slimctl has only upstream's flags.
const (
	groupFlag = "group"
	sortFlag  = "sort"
)

func (t *commandTree) addGroupFlag(command *cobra.Command, usage string) {
	if t.vocabulary.isSlimCP {
		command.Flags().StringVarP(&t.groupFilter, groupFlag, "g", "", usage)
		completeFlag(command, groupFlag, completeWith(t.groupNames))
	}
}

func (t *commandTree) addVerboseFlag(command *cobra.Command, usage string) {
	if t.vocabulary.isSlimCP {
		command.Flags().BoolVarP(&t.verbose, "verbose", "v", false, usage)
	}
}

func (t *commandTree) addSortFlag(command *cobra.Command, list listing) {
	if t.vocabulary.isSlimCP {
		command.Flags().StringVar(&t.sortBy, sortFlag, "", "sort by this `column`, with a leading - in descending order: "+strings.Join(list.sortKeys(), ", "))
		completeFlag(command, sortFlag, cobra.FixedCompletions(list.sortKeys(), cobra.ShellCompDirectiveNoFileComp))
	}
}

func (l listing) sortKeys() []string { return strings.Fields(strings.ToLower(l.columns)) }

// inGroup reports whether a node id belongs to the group of --group, or that flag is unset.
func (t *commandTree) inGroup(nodeID string) bool {
	return t.groupFilter == "" || strings.HasPrefix(nodeID, t.groupFilter+"/")
}

// checkGroup returns an error if --group names an unknown group: a script must not mistake a misspelled
// name for a group that has nothing to show.
func (t *commandTree) checkGroup(command *cobra.Command) error {
	if t.groupFilter == "" || t.watch { // With --watch, the group may appear later.
		return nil
	}
	groups, err := t.fetchGroups(command, "list groups", groupNoun())
	names := mapSlice(groups, (*controlplanepb.DomainEntry).GetDomainName)
	if err == nil && !slices.Contains(names, t.groupFilter) {
		return notFound("group", t.groupFilter, slices.Values(names))
	}
	return err
}

// sortColumn returns the index of the column that the value of --sort names, or -1 if that is empty.
func (l listing) sortColumn(by string) (column int, descending bool, err error) {
	name, descending := strings.CutPrefix(by, "-")
	if column = slices.Index(l.sortKeys(), strings.ToLower(name)); column < 0 && by != "" {
		err = usageErrorf("--%s %q: accepted are %s", sortFlag, by, strings.Join(l.sortKeys(), ", "))
	}
	return column, descending, err
}

// sortValue returns the sort key of a cell. The placeholder for an unknown value sorts before all other values.
func sortValue(cell string) string {
	if cell == unknownCell {
		return ""
	}
	return cell
}

// compareNaturally puts shorter runs of digits first, so that node-2 comes before node-10.
func compareNaturally(a, b string) int {
	digits := func(text string) int { return len(text) - len(strings.TrimLeft(text, "0123456789")) }
	for a != "" && b != "" {
		i, j := digits(a), digits(b)
		if i == 0 || j == 0 {
			i, j = 1, 1
		}
		if order := cmp.Or(cmp.Compare(i, j), cmp.Compare(a[:i], b[:j])); order != 0 {
			return order
		}
		a, b = a[i:], b[j:]
	}
	return cmp.Compare(a, b)
}

// hiddenCounts counts, by status, the rows that a list shows only with --all.
type hiddenCounts map[string]int

// shows reports whether a row of this status is listed, and counts it if not.
func (h hiddenCounts) shows(filter filterFlags, status string) bool {
	if filter.all || status == "APPLIED" {
		return true
	}
	h[status]++
	return false
}

// String returns the counts, as in "1 failed, 2 pending".
func (h hiddenCounts) String() string {
	return strings.Join(mapSlice(slices.Sorted(maps.Keys(h)), func(status string) string {
		return fmt.Sprintf("%d %s", h[status], strings.ToLower(status))
	}), ", ")
}
