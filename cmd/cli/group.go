package cli

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/join"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	"github.com/slim-cp/slim-cp/northbound/rows"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// groupTermAndRPCs has the spellings of one term for a group of nodes, "group" or "domain", and the upstream
// RPCs that use this term.
type groupTermAndRPCs struct {
	singular, capitalized, columnHeading, pluralHeading string

	list   client.UnaryMethod[controlplanepb.ListDomainsRequest, controlplanepb.ListDomainsResponse]
	add    client.UnaryMethod[controlplanepb.AddDomainRequest, controlplanepb.AddDomainResponse]
	remove client.UnaryMethod[controlplanepb.RemoveDomainRequest, controlplanepb.RemoveDomainResponse]
}

func groupNoun() groupTermAndRPCs {
	return groupTermAndRPCs{
		singular: "group", capitalized: "Group", columnHeading: "GROUP", pluralHeading: "GROUPS",
		list: client.API.ListGroups, add: client.API.AddGroup, remove: client.API.RemoveGroup,
	}
}

func domainNoun() groupTermAndRPCs {
	return groupTermAndRPCs{
		singular: "domain", capitalized: "Domain", columnHeading: "DOMAIN", pluralHeading: "DOMAINS",
		list: client.API.ListDomains, add: client.API.AddDomain, remove: client.API.RemoveDomain,
	}
}

func groupCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	l := newLister(c, printer)
	list := l.stateCommand("List the groups and their nodes", func(command *cobra.Command) error { return listGroups(l, command) })
	l.addGroupFlag(list, "only this `group`")
	l.addSortFlag(list, groupListing())
	l.verbose.define(list, "list all nodes of each group")
	remove := removeSecretCommand(c, groupNoun(), func(command *cobra.Command, args []string) error {
		return removeGroup(c, printer, command, args[0])
	})
	group := nounCommand(&cobra.Command{Use: "group", Short: `Add a site ("group invite", "group join"), and manage the groups`},
		list, addGroupCommand(c, printer), remove, forgetGroupCommand(c, printer), inviteCommand(c, printer),
		join.NewCommand(c.FileReadContext), join.NewConfigureCommand(c.FileReadContext))
	group.AddCommand(evictionCommands(c, printer, "Group", "NAME", groupNames(c))...)
	return group
}

func addGroupCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	var keepOld duration
	add := addSecretCommand(c, groupNoun(), func(command *cobra.Command, name, secret string) error {
		request := &slimcppb.SetSecretRequest{Group: name, Secret: secret, KeepOldNanos: int64(keepOld)}
		request.Force, _ = command.Flags().GetBool("force") // A replica without the check needs it here.
		// Print "set" and not "added": the response does not show whether the group already had a secret.
		return submitAndPrint(c, printer, command, "add group "+name, request, client.API.SetSecret, "Secret of group '"+name+"' set", name)
	})
	add.Flags().Var(&keepOld, "keep-old", "let the previous secret stay valid for this long, such as 24h")
	return add
}

func removeGroup(c *client.Client, printer *output.Printer, command *cobra.Command, name string) error {
	request := &slimcppb.RemoveSecretRequest{Group: name}
	return submitAndPrint(c, printer, command, "remove group "+name, request, client.API.RemoveSecret, removedText(groupNoun(), name), name)
}

func fetchGroups(c *client.Client, command *cobra.Command, action string, word groupTermAndRPCs) ([]*controlplanepb.DomainEntry, error) {
	answer, err := c.Fetch(command, action, &controlplanepb.ListDomainsRequest{}, word.list)
	return answer.GetDomains(), err
}

func groupListing() output.Listing {
	return output.Listing{DocumentKey: "groups", Columns: "GROUP NODES NODE_COUNT STATUS", ListColumns: "NODES"}
}

// noNodesCell is the cell NODES of a group that has none.
const noNodesCell = "(no nodes connected)"

func listGroups(l *lister, command *cobra.Command) error {
	var groups []*slimcppb.GroupRow
	err := l.client.Connect(command, 0, "list groups", func(ctx context.Context, api client.API) (err error) {
		groups, err = client.ReceiveAll(api.ListGroupRows(ctx, &controlplanepb.ListDomainsRequest{}))
		return err
	})
	if err != nil {
		return err
	}
	list := groupListing()
	for _, group := range groups {
		entry := group.GetEntry()
		if !l.group.accepts(entry.GetDomainName()) {
			continue
		}
		nodes := entry.GetNodes()
		list.Add(l.withRow(entry, group), entry.GetDomainName(), l.wordsCell(nodes, noNodesCell), strconv.Itoa(len(nodes)), groupStateText(group))
	}
	list.Heading = output.CountText(len(list.Items), "group")
	return l.print(command, list)
}

// groupStateText returns a group's state, and in parentheses what it lacks.
func groupStateText(group *slimcppb.GroupRow) string {
	var marks []string
	if group.GetState() == rows.Connected && group.GetConnectedNodes() < group.GetNodeCount() {
		marks = append(marks, fmt.Sprintf("%d of %d", group.GetConnectedNodes(), group.GetNodeCount()))
	}
	if rows.IsIsolated(group) {
		marks = append(marks, fmt.Sprintf("0 of %d links", group.GetWantedLinks()))
	}
	return withMarks(strings.ReplaceAll(group.GetState(), "_", " "), marks)
}
