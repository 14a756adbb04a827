package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
)

func (t *commandTree) linkCommand() *cobra.Command {
	var filter filterFlags
	list := listCommand("List the links of the control plane", func(command *cobra.Command) error {
		return t.listLinks(command, filter)
	})
	filter.define(list, t)
	t.addGroupFlag(list, "only the links from or to this `group`")
	t.addSortFlag(list, linkListing(true))
	word := t.vocabulary.groupNoun.singular
	var segment string
	add := verbCommand("add A B", "Link two "+word+"s", func(command *cobra.Command, args []string) error {
		return t.addLink(command, args[0], args[1], segment)
	})
	remove := removeCommand("A B", "Remove the link between two "+word+"s", func(command *cobra.Command, args []string) error {
		return t.removeLink(command, args[0], args[1], segment)
	})
	for _, command := range []*cobra.Command{add, remove} {
		command.Flags().StringVarP(&segment, "segment", "s", defaultSegment, "segment of the topology")
		completeFlag(command, "segment", completeWith(t.segmentNames))
		command.ValidArgsFunction = completeArgs(t.groupNames, t.groupNames)
	}
	return nounCommand(&cobra.Command{
		Use:   "link",
		Short: "Links between nodes of different " + word + "s",
	}, list, add, remove)
}

// defaultSegment is the segment of a link where none is named.
const defaultSegment = "default"

func (t *commandTree) addLink(command *cobra.Command, a, b, segment string) error {
	answer, err := submit(t, command, "add link "+pairText(a, b), &controlplanepb.AddTopologyLinkRequest{DomainA: a, DomainB: b, Segment: segment}, client.AddTopologyLink)
	if err != nil {
		return err
	}
	text := fmt.Sprintf("Link %s added", pairText(a, b))
	if segment != defaultSegment {
		text += fmt.Sprintf(" in segment '%s'", segment)
	}
	text += t.unchangedRemark()
	for _, warning := range answer.GetWarnings() {
		text += "\n  Warning: " + printable(warning)
	}
	return t.printMessage(command, text+"\n", answer, pairText(a, b))
}

func (t *commandTree) removeLink(command *cobra.Command, a, b, segment string) error {
	text := fmt.Sprintf("Link %s removed", pairText(a, b))
	if segment != defaultSegment {
		text += fmt.Sprintf(" from segment '%s'", segment)
	}
	request := &controlplanepb.RemoveTopologyLinkRequest{DomainA: a, DomainB: b, Segment: segment}
	return submitAndPrint(t, command, "remove link "+pairText(a, b), request, client.RemoveTopologyLink, text, pairText(a, b))
}
