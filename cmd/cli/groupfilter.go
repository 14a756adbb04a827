package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/cmdline"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
)

const groupFlag = "group"

// groupFilter is the flag --group, which limits a command's output to one group.
type groupFilter struct {
	name string // empty for all groups
}

func (f *groupFilter) define(command *cobra.Command, c *client.Client, usage string) {
	command.Flags().StringVarP(&f.name, groupFlag, "g", "", usage)
	cmdline.CompleteFlag(command, groupFlag, completeWith(groupNames(c)))
}

// accepts reports whether --group names one of the groups, or is unset.
func (f *groupFilter) accepts(groups ...string) bool {
	return f.name == "" || slices.Contains(groups, f.name)
}

// acceptsNode reports whether a node id belongs to the group of --group, or that flag is unset.
func (f *groupFilter) acceptsNode(id string) bool {
	return f.name == "" || strings.HasPrefix(id, f.name+"/")
}

// check returns an error if --group names an unknown group: a script must not mistake a misspelled
// name for a group that has nothing to show.
func (f *groupFilter) check(command *cobra.Command, c *client.Client) error {
	if f.name == "" {
		return nil
	}
	groups, err := fetchGroups(c, command, "list groups", groupNoun())
	names := xslices.Map(groups, (*controlplanepb.DomainEntry).GetDomainName)
	if err == nil && !slices.Contains(names, f.name) {
		return notFound("group", f.name, slices.Values(names))
	}
	return err
}
