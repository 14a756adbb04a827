package cli

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func routeListing() listing {
	return listing{
		documentKey: "routes", columns: "SOURCE DEST_NODE ROUTE STATUS LINK_ID UPDATED MESSAGE",
		wideColumns: "LINK_ID UPDATED MESSAGE", upstreamWideColumns: "UPDATED MESSAGE", subjectColumn: "ROUTE",
	}
}

// routeList turns routes into rows as they arrive, and counts them for the heading. There may be millions.
type routeList struct {
	tree   *commandTree
	filter filterFlags
	output *listOutput

	hidden                                     hiddenCounts
	received, listed, routes, refused, deleted int
	// last is the route of the last row. The rows of a route, one for each announcer, come together.
	last routeKey
	// deletedRows has the deleted rows that a table with abbreviated ids has shown. It is nil for other formats.
	deletedRows map[[3]string]bool
}

type routeKey struct{ node, link, name string }

func (t *commandTree) listRoutes(command *cobra.Command, filter filterFlags) error {
	list := routeListing()
	if _, _, err := list.sortColumn(t.sortBy); err != nil {
		return err
	}
	var routes *routeList
	// Each attempt begins anew, since a replica may fail in the middle of the list.
	begin := func() {
		routes = &routeList{tree: t, filter: filter, hidden: hiddenCounts{}}
		routes.output, _ = t.newListOutput(command, list) // Its only error is that of sortColumn.
		if t.tableStyle(command).fitToWidth {
			routes.deletedRows = map[[3]string]bool{}
		}
	}
	request := &controlplanepb.RouteListRequest{SrcNodeId: filter.origin, DestNodeId: filter.target}
	err := t.readRows(command, "list routes", func(ctx context.Context, c client) error {
		begin()
		stream, err := c.ListRoutePages(ctx, request)
		return receiveEach(stream, err, func(page *slimcppb.RoutePage) {
			for _, route := range page.GetEntries() {
				routes.add(route)
			}
		})
	}, func(ctx context.Context, c client) error {
		begin()
		stream, err := c.ListRoutes(ctx, request)
		return receiveEach(stream, err, routes.add)
	})
	t.lacksRows = false // A page has nothing but upstream's entries.
	if err == nil && routes.received == 0 {
		err = t.checkFilter(command, "list routes", filter)
	}
	if err != nil {
		return err
	}
	list.heading, list.footer = routes.heading(), t.routesLegend()
	return t.finish(command, routes.output, list)
}

func (l *routeList) add(route *controlplanepb.RouteEntry) {
	t, source, dest := l.tree, route.GetSourceNodeId(), route.GetDestNodeId()
	l.received++
	if !t.inGroup(source) && (source != everyNode || !t.inGroup(dest)) {
		return
	}
	status := statusText(route.GetStatus())
	// slim-cp lists an announcement that a rule refuses even without --all: an application waits for it in vain.
	refused := t.vocabulary.isSlimCP && source == everyNode && route.GetStatus() == controlplanepb.RouteStatus_ROUTE_STATUS_FAILED
	if !refused && !l.hidden.shows(l.filter, status) {
		return
	}
	name, deleted := nameText(route.GetName(), ""), route.GetStatus() == controlplanepb.RouteStatus_ROUTE_STATUS_DELETED
	l.listed++
	switch key := (routeKey{source, route.GetLinkId(), name}); {
	case refused:
		l.refused++
	case source == everyNode:
	case deleted:
		l.deleted++
	case key != l.last:
		l.routes, l.last = l.routes+1, key
	}
	if deleted && l.deletedRows != nil { // Each ping leaves a deleted route, and such routes look alike once their ids are abbreviated.
		row := [3]string{source, dest, abbreviate(name)}
		if l.deletedRows[row] {
			return
		}
		l.deletedRows[row] = true
	}
	item := listItem{entry: route, name: name}
	if l.output.needsCells() {
		item.rows = [][]string{{
			source, orAbsent(dest), cmp.Or(name, "None"), status,
			orAbsent(route.GetLinkId()), secondsText(route.GetLastUpdated()), orAbsent(route.GetStatusMsg()),
		}}
	}
	l.output.add(item)
}

// heading returns the heading of the list of routes. slim-cp counts routes as "status" does: one for each
// node, link and name, however many nodes announce the name. slimctl counts rows as upstream does, and
// each announcer has its own row.
func (l *routeList) heading() string {
	if !l.tree.vocabulary.isSlimCP {
		return fmt.Sprintf("Routes: %d (%s)", l.listed, l.filter.statusesText())
	}
	heading := fmt.Sprintf("Routes: %d (%s)", l.routes, l.filter.statusesText())
	if !l.filter.all && (len(l.hidden) > 0 || l.refused > 0) {
		heading = fmt.Sprintf("Routes: %d applied", l.routes)
	}
	heading += formatNonZero(", and %d refused announcement(s)", l.refused)
	if len(l.hidden) > 0 {
		heading += "; --all also shows " + l.hidden.String()
	}
	return heading + formatNonZero(", deleted: %d", l.deleted)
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
