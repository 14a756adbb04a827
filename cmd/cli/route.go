package cli

import (
	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/cmdline"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
)

// everyNode is the SOURCE of a row that shows where a name is announced, and is not a route.
const everyNode = "*"

// nodeIDFlag is the flag that selects a node whose own tables are queried.
const nodeIDFlag = "node-id"

func routeCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	l := &routeList{lister: newLister(c, printer), showsRefused: true}
	list := l.command(slimCPFilterNames, l.run)
	l.addGroupFlag(list, "only the routes that this `group` has, and the names that it announces")
	l.addSortFlag(list, routeListing())
	l.addWatchFlag(list)
	client.AddStaleFlag(list)
	return routeNoun(list)
}

func routeNoun(list *cobra.Command) *cobra.Command {
	return nounCommand(&cobra.Command{Use: "route", Short: "Routes to application names"}, list)
}

// routeList is "route list".
type routeList struct {
	*lister
	filter filterFlags
	nodeID string
	// showsRefused is true if an announcement that a rule refuses is listed even without --all, since an
	// application waits for it in vain.
	showsRefused bool
}

// command builds "route list" with the flags that both programs have. listAll runs it without --node-id.
func (l *routeList) command(names filterNames, listAll func(*cobra.Command) error) *cobra.Command {
	const short = "List the routes of the control plane, or with -n those that one node has installed"
	list := listCommand(short, func(command *cobra.Command) error {
		if !command.Flags().Changed(nodeIDFlag) {
			return listAll(command)
		}
		for _, name := range []string{names.origin, names.target, "all", groupFlag} {
			if command.Flags().Changed(name) {
				return exit.UsageErrorf("--%s and --%s exclude each other", nodeIDFlag, name)
			}
		}
		return listNodeRoutes(l.lister, command, l.nodeID)
	})
	list.Flags().StringVarP(&l.nodeID, nodeIDFlag, "n", "", "ask this node for its own table")
	cmdline.CompleteFlag(list, nodeIDFlag, completeWith(nodeNames(l.client)))
	l.filter.define(list, l.client, names)
	return list
}

// listNodeRoutes prints one row per route and connection; the heading counts
// routes.
func listNodeRoutes(l *lister, command *cobra.Command, nodeID string) error {
	answer, err := l.client.Fetch(command, "list routes of "+nodeID, &controlplanepb.Node{Id: nodeID}, client.API.ListNodeRoutes)
	if err != nil {
		return err
	}
	routes := answer.GetEntries()
	list := output.Listing{DocumentKey: "routes", Columns: "ROUTE TYPE ENDPOINT LINK_ID", WideColumns: "LINK_ID"}
	list.Heading = "Routes for node: " + nodeID + "\n" + output.CountText(len(routes), "route")
	for _, route := range routes {
		name := output.NameText(route.GetName(), output.Absent)
		if added := list.Add(route, name, output.Absent, output.Absent, output.Absent); len(route.GetConnections()) > 0 {
			added.Rows = xslices.Map(route.GetConnections(), func(connection *controllerpb.ConnectionEntry) []string {
				linkID := l.printer.OptionalCell(output.OptionalText(connection.LinkId))
				return []string{name, connectionType(connection.GetConnectionType()), connectionEndpoint(connection), linkID}
			})
		}
	}
	return l.print(command, list)
}
