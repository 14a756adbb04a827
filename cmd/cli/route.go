package cli

import (
	"github.com/spf13/cobra"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
)

// everyNode is the SOURCE of a row that shows where a name is announced, and is not a route.
const everyNode = "*"

// nodeIDFlag is the flag that selects a node whose own tables are queried.
const nodeIDFlag = "node-id"

func (t *commandTree) routeCommand() *cobra.Command {
	var (
		nodeID string
		filter filterFlags
	)
	list := listCommand("List the routes of the control plane, or with -n those that one node has installed", func(command *cobra.Command) error {
		if !command.Flags().Changed(nodeIDFlag) {
			return t.listRoutes(command, filter)
		}
		for _, name := range []string{t.vocabulary.originFlag, t.vocabulary.targetFlag, "all", groupFlag} {
			if command.Flags().Changed(name) {
				return usageErrorf("--%s and --%s exclude each other", nodeIDFlag, name)
			}
		}
		return t.listNodeRoutes(command, nodeID)
	})
	list.Flags().StringVarP(&nodeID, nodeIDFlag, "n", "", "ask this node for its own table")
	completeFlag(list, nodeIDFlag, completeWith(t.nodeNames))
	filter.define(list, t)
	t.addGroupFlag(list, "only the routes that this `group` has, and the names that it announces")
	t.addSortFlag(list, routeListing())
	return nounCommand(&cobra.Command{Use: "route", Short: "Routes to application names"}, list)
}

// listNodeRoutes prints one row per route and connection; the heading counts
// routes.
func (t *commandTree) listNodeRoutes(command *cobra.Command, nodeID string) error {
	answer, err := fetch(t, command, "list routes of "+nodeID, &controlplanepb.Node{Id: nodeID}, client.ListNodeRoutes)
	if err != nil {
		return err
	}
	routes := answer.GetEntries()
	list := listing{documentKey: "routes", columns: "ROUTE TYPE ENDPOINT LINK_ID", wideColumns: "LINK_ID"}
	list.heading = "Routes for node: " + nodeID + "\n" + countText(len(routes), "route")
	for _, route := range routes {
		name := nameText(route.GetName(), absent)
		if added := list.add(route, name, absent, absent, absent); len(route.GetConnections()) > 0 {
			added.rows = mapSlice(route.GetConnections(), func(connection *controllerpb.ConnectionEntry) []string {
				return []string{name, connectionType(connection.GetConnectionType()), connectionEndpoint(connection), t.orAbsent(optionalText(connection.LinkId))}
			})
		}
	}
	return t.print(command, list)
}
