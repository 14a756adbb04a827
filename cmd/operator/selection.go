package operator

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
)

// The flags that say what a list of slim-cp shows. slimctl keeps upstream's flags.
const (
	groupFlag = "group"
	sortFlag  = "sort"
)

func (t *tree) addGroupFlag(command *cobra.Command, usage string) {
	if t.vocabulary.ownTables {
		command.Flags().StringVarP(&t.group, groupFlag, "g", "", usage)
		completeFlag(command, groupFlag, t.groupNames)
	}
}

func (t *tree) addVerboseFlag(command *cobra.Command, usage string) {
	if t.vocabulary.ownTables {
		command.Flags().BoolVarP(&t.verbose, "verbose", "v", false, usage)
	}
}

func (t *tree) addSortFlag(command *cobra.Command, columns []string) {
	if t.vocabulary.ownTables {
		command.Flags().StringVar(&t.sort, sortFlag, "", "sort by this `column`, with a leading - in descending order: "+strings.Join(lowered(columns), ", "))
		completeFlag(command, sortFlag, cobra.FixedCompletions(lowered(columns), cobra.ShellCompDirectiveNoFileComp))
	}
}

func lowered(words []string) []string { return mapped(words, strings.ToLower) }

// inGroup reports whether a node, given by its id, passes --group.
func (t *tree) inGroup(nodeID string) bool {
	return t.group == "" || strings.HasPrefix(nodeID, t.group+"/")
}

// checkGroup refuses a --group that nobody knows: a script must not take a misspelled name
// for a group that has nothing to show.
func (t *tree) checkGroup(command *cobra.Command) error {
	if t.group == "" || t.watch { // a watched group may come later
		return nil
	}
	groups, err := t.fetchMembers(command, "list groups", groupMethods())
	names := mapped(groups, (*controlplanepb.DomainEntry).GetDomainName)
	if err == nil && !slices.Contains(names, t.group) {
		return notFound("group", t.group, slices.Values(names))
	}
	return err
}

// sorted returns the listing in the order that the value of --sort asks for.
func (l listing) sorted(by string) (listing, error) {
	if by == "" {
		return l, nil
	}
	name, descending := strings.CutPrefix(by, "-")
	column := slices.Index(l.columns, strings.ToUpper(name))
	if column < 0 {
		return l, usageErrorf("--%s %q: accepted are %s", sortFlag, by, strings.Join(lowered(l.columns), ", "))
	}
	order := make([]int, len(l.rows))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int {
		if descending {
			a, b = b, a
		}
		return compareNaturally(l.rows[a][column], l.rows[b][column])
	})
	below := map[int][][]string{}
	for to, from := range order {
		below[to] = l.below[from]
	}
	l.rows, l.names, l.entries, l.below = reordered(l.rows, order), reordered(l.names, order), reordered(l.entries, order), below
	return l, nil
}

func reordered[T any](items []T, order []int) []T {
	if items == nil {
		return nil
	}
	return mapped(order, func(from int) T { return items[from] })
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
