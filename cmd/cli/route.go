package cli

import (
	"fmt"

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

func routeListing() listing {
	return listing{
		documentKey: "routes", columns: "SOURCE DEST_NODE ROUTE STATUS LINK_ID UPDATED MESSAGE",
		wideColumns: "LINK_ID UPDATED MESSAGE", upstreamWideColumns: "UPDATED MESSAGE", subjectColumn: "ROUTE",
	}
}

func (t *commandTree) listRoutes(command *cobra.Command, filter filterFlags) error {
	routes, _, err := fetchAll(t, command, "list routes", &controlplanepb.RouteListRequest{SrcNodeId: filter.origin, DestNodeId: filter.target}, client.ListRoutes)
	if err == nil && len(routes) == 0 {
		err = t.checkFilter(command, "list routes", filter)
	}
	if err != nil {
		return err
	}
	routes = filterSlice(routes, func(route *controlplanepb.RouteEntry) bool {
		return t.inGroup(route.GetSourceNodeId()) || route.GetSourceNodeId() == everyNode && t.inGroup(route.GetDestNodeId())
	})
	routes, hidden := filterByStatus(routes, filter, func(route *controlplanepb.RouteEntry) string {
		if t.vocabulary.isSlimCP && isRefusedAnnouncement(route) {
			return "APPLIED" // Treat a refused announcement as applied, so that it is listed without --all: an application waits for it in vain.
		}
		return statusText(route.GetStatus())
	})
	list, deleted := routeListing(), map[[3]string]int{}
	list.heading, list.footer = t.routesHeading(routes, filter, hidden), t.routesLegend()
	for _, route := range routes {
		if route.GetStatus() == controlplanepb.RouteStatus_ROUTE_STATUS_DELETED && t.tableStyle(command).fitToWidth {
			row := [3]string{route.GetSourceNodeId(), route.GetDestNodeId(), abbreviate(nameText(route.GetName(), ""))}
			if deleted[row]++; deleted[row] > 1 { // Each ping leaves a deleted route, and such routes look alike once their ids are abbreviated. Show only one.
				continue
			}
		}
		list.add(route, route.GetSourceNodeId(), orAbsent(route.GetDestNodeId()), nameText(route.GetName(), "None"), statusText(route.GetStatus()),
			orAbsent(route.GetLinkId()), secondsText(route.GetLastUpdated()), orAbsent(route.GetStatusMsg())).name = nameText(route.GetName(), "")
	}
	return t.print(command, list)
}

// isRefusedAnnouncement reports whether a row is an announcement that a rule for names refuses.
func isRefusedAnnouncement(route *controlplanepb.RouteEntry) bool {
	return route.GetSourceNodeId() == everyNode && route.GetStatus() == controlplanepb.RouteStatus_ROUTE_STATUS_FAILED
}

// routesHeading returns the heading of the list of routes. slim-cp counts routes as "status" does: one
// for each node, link and name, however many nodes announce the name. slimctl counts rows as upstream
// does, and each announcer has its own row.
func (t *commandTree) routesHeading(routes []*controlplanepb.RouteEntry, filter filterFlags, hidden string) string {
	if !t.vocabulary.isSlimCP {
		return fmt.Sprintf("Routes: %d (%s)", len(routes), filter.statusesText())
	}
	type key struct{ node, link, name string }
	found, deleted, refused := map[key]bool{}, 0, 0
	for _, route := range routes {
		switch {
		case isRefusedAnnouncement(route):
			refused++
		case route.GetSourceNodeId() == everyNode:
		case route.GetStatus() == controlplanepb.RouteStatus_ROUTE_STATUS_DELETED:
			deleted++
		default:
			found[key{route.GetSourceNodeId(), route.GetLinkId(), nameText(route.GetName(), "")}] = true
		}
	}
	heading := fmt.Sprintf("Routes: %d (%s)", len(found), filter.statusesText())
	if !filter.all && (hidden != "" || refused > 0) {
		heading = fmt.Sprintf("Routes: %d applied", len(found))
	}
	heading += formatNonZero(", and %d refused announcement(s)", refused)
	if hidden != "" {
		heading += "; --all also shows " + hidden
	}
	return heading + formatNonZero(", deleted: %d", deleted)
}

// routesLegend returns the footer of the list of routes. It explains what a row means, since the list
// has more rows than its heading counts routes.
func (t *commandTree) routesLegend() []string {
	switch {
	case !t.vocabulary.isSlimCP:
		return nil
	case t.format == formatTable:
		return []string{"A row with SOURCE * is no route: it only says where a name is."}
	}
	return []string{
		"Node SOURCE sends messages for the name ROUTE towards DEST_NODE, where an application has that name.",
		"A route has a row for each such node. A row with SOURCE * is no route: it only says where a name is.",
	}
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
