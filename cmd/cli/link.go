package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/cmdline"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
)

func linkCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	l := &linkList{lister: newLister(c, printer)}
	list := l.stateCommand(linkListHelp, l.run)
	l.filter.define(list, c, slimCPFilterNames)
	l.addGroupFlag(list, "only the links from or to this `group`")
	l.addSortFlag(list, linkListing(true))
	return linkNoun(c, printer, groupNoun().singular, list)
}

// linkNoun builds "link" around a program's own list command. word is the program's term for a group.
func linkNoun(c *client.Client, printer *output.Printer, word string, list *cobra.Command) *cobra.Command {
	var segment string
	add := verbCommand("add A B", "Link two "+word+"s", func(command *cobra.Command, args []string) error {
		return addLink(c, printer, command, args[0], args[1], segment)
	})
	remove := removeCommand("A B", "Remove the link between two "+word+"s", func(command *cobra.Command, args []string) error {
		return removeLink(c, printer, command, args[0], args[1], segment)
	})
	for _, command := range []*cobra.Command{add, remove} {
		command.Flags().StringVarP(&segment, "segment", "s", defaultSegment, "segment of the topology")
		cmdline.CompleteFlag(command, "segment", completeWith(segmentNames(c)))
		command.ValidArgsFunction = completeArgs(groupNames(c), groupNames(c))
	}
	return nounCommand(&cobra.Command{
		Use:   "link",
		Short: "Links between nodes of different " + word + "s",
	}, list, add, remove)
}

// defaultSegment is the segment of a link where none is named.
const defaultSegment = "default"

func addLink(c *client.Client, printer *output.Printer, command *cobra.Command, a, b, segment string) error {
	request := &controlplanepb.AddTopologyLinkRequest{DomainA: a, DomainB: b, Segment: segment}
	answer, err := c.Submit(command, "add link "+pairText(a, b), request, client.API.AddTopologyLink)
	if err != nil {
		return err
	}
	text := fmt.Sprintf("Link %s added", pairText(a, b))
	if segment != defaultSegment {
		text += fmt.Sprintf(" in segment '%s'", segment)
	}
	text += unchangedRemark(c)
	for _, warning := range answer.GetWarnings() {
		text += "\n  Warning: " + output.Printable(warning)
	}
	return printer.Message(command, text+"\n", withChanged(c, answer), pairText(a, b))
}

func removeLink(c *client.Client, printer *output.Printer, command *cobra.Command, a, b, segment string) error {
	text := fmt.Sprintf("Link %s removed", pairText(a, b))
	if segment != defaultSegment {
		text += fmt.Sprintf(" from segment '%s'", segment)
	}
	request := &controlplanepb.RemoveTopologyLinkRequest{DomainA: a, DomainB: b, Segment: segment}
	return submitAndPrint(c, printer, command, "remove link "+pairText(a, b), request, client.API.RemoveTopologyLink, text, pairText(a, b))
}
