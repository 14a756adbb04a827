package cli

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func routeListing() output.Listing {
	return output.Listing{
		DocumentKey: "routes", Columns: "SOURCE DEST_NODE ROUTE STATUS LINK_ID UPDATED MESSAGE",
		WideColumns: "LINK_ID UPDATED MESSAGE", UpstreamWideColumns: "UPDATED MESSAGE", SubjectColumn: "ROUTE",
	}
}

// routeRows turns routes into rows as they arrive, and counts them for the heading. There may be millions.
type routeRows struct {
	list   *routeList
	writer *output.ListWriter

	hidden                                     hiddenCounts
	received, listed, routes, refused, deleted int
	// last is the route of the last row. The rows of a route, one for each announcer, come together.
	last routeKey
	// deletedRows has the deleted rows that a table with abbreviated ids has shown. It is nil for other formats.
	deletedRows map[[3]string]bool
}

type routeKey struct{ node, link, name string }

func (l *routeList) run(command *cobra.Command) error {
	list := routeListing()
	if err := list.CheckSort(l.options.SortBy); err != nil {
		return err
	}
	var routes *routeRows
	// Each attempt begins anew, since a replica may fail in the middle of the list.
	err := l.client.Connect(command, 0, "list routes", func(ctx context.Context, api client.API) error {
		routes = l.newRows(command)
		stream, err := api.ListRoutePages(ctx, l.request())
		return client.ReceiveEach(stream, err, func(page *slimcppb.RoutePage) {
			for _, route := range page.GetEntries() {
				routes.add(route)
			}
		})
	})
	if err == nil && routes.received == 0 {
		err = l.filter.checkForRoutes(command, l.client)
	}
	if err != nil {
		return err
	}
	list.Heading, list.Footer = routes.heading(), routesLegend(l.printer.Format)
	return l.finish(command, routes.writer, list)
}

func (l *routeList) request() *controlplanepb.RouteListRequest {
	return &controlplanepb.RouteListRequest{SrcNodeId: l.filter.origin, DestNodeId: l.filter.target}
}

func (l *routeList) newRows(command *cobra.Command) *routeRows {
	routes := &routeRows{list: l, hidden: hiddenCounts{}}
	routes.writer, _ = l.printer.NewListWriter(command, routeListing(), l.options) // Its only error is that of CheckSort.
	if routes.writer.Abbreviates() {
		routes.deletedRows = map[[3]string]bool{}
	}
	return routes
}

// addEntries reads the routes by upstream's API.
func (r *routeRows) addEntries(ctx context.Context, api client.API) error {
	stream, err := api.ListRoutes(ctx, r.list.request())
	return client.ReceiveEach(stream, err, r.add)
}

func (r *routeRows) add(route *controlplanepb.RouteEntry) {
	group, source, dest := &r.list.group, route.GetSourceNodeId(), route.GetDestNodeId()
	r.received++
	if !group.acceptsNode(source) && (source != everyNode || !group.acceptsNode(dest)) {
		return
	}
	status := output.StatusText(route.GetStatus())
	refused := r.list.showsRefused && source == everyNode && route.GetStatus() == controlplanepb.RouteStatus_ROUTE_STATUS_FAILED
	if !refused && !r.hidden.shows(r.list.filter, status) {
		return
	}
	name, deleted := output.NameText(route.GetName(), ""), route.GetStatus() == controlplanepb.RouteStatus_ROUTE_STATUS_DELETED
	r.listed++
	switch key := (routeKey{source, route.GetLinkId(), name}); {
	case refused:
		r.refused++
	case source == everyNode:
	case deleted:
		r.deleted++
	case key != r.last:
		r.routes, r.last = r.routes+1, key
	}
	if deleted && r.deletedRows != nil { // Each ping leaves a deleted route, and such routes look alike once their ids are abbreviated.
		row := [3]string{source, dest, output.Abbreviate(name)}
		if r.deletedRows[row] {
			return
		}
		r.deletedRows[row] = true
	}
	item := output.Item{Entry: route, Name: name}
	if r.writer.NeedsCells() {
		item.Rows = [][]string{{
			source, output.OrAbsent(dest), cmp.Or(name, "None"), status,
			output.OrAbsent(route.GetLinkId()), output.SecondsText(route.GetLastUpdated()), output.OrAbsent(route.GetStatusMsg()),
		}}
	}
	r.writer.Add(item)
}

// heading returns the heading of the list of routes. It counts routes as "status" does: one for each
// node, link and name, however many nodes announce the name.
func (r *routeRows) heading() string {
	heading := fmt.Sprintf("Routes: %d (%s)", r.routes, r.list.filter.statusesText())
	if !r.list.filter.all && (len(r.hidden) > 0 || r.refused > 0) {
		heading = fmt.Sprintf("Routes: %d applied", r.routes)
	}
	heading += output.FormatNonZero(", and %d refused announcement(s)", r.refused)
	if len(r.hidden) > 0 {
		heading += "; --all also shows " + r.hidden.String()
	}
	return heading + output.FormatNonZero(", deleted: %d", r.deleted)
}

// routesLegend returns the footer of the list of routes. It explains what a row means, since the list
// has more rows than its heading counts routes.
func routesLegend(chosen output.Format) []string {
	if chosen == output.Table {
		return []string{"A row with SOURCE * is no route: it only says where a name is."}
	}
	return []string{
		"Node SOURCE sends messages for the name ROUTE towards DEST_NODE, where an application has that name.",
		"A route has a row for each such node. A row with SOURCE * is no route: it only says where a name is.",
	}
}
