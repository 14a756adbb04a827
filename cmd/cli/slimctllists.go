package cli

import (
	"context"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// This file has the lists that slimctl prints differently from slim-cp. They use only upstream's API, and keep
// the columns, statuses and headings of upstream's tool.

func upstreamNodeListCommand(l *lister) *cobra.Command {
	return listCommand("List the nodes", func(command *cobra.Command) error {
		var nodes []*slimcppb.NodeRow
		err := l.client.Connect(command, 0, "list nodes", func(ctx context.Context, api client.API) (err error) {
			nodes, err = nodeRowsOfEntries(ctx, api)
			return err
		})
		if err != nil {
			return err
		}
		list := output.Listing{
			DocumentKey: "nodes", Columns: "NODE_ID DOMAIN STATUS ENDPOINT PUBLIC_ENDPOINT TLS AUTH", UpstreamWideColumns: "TLS AUTH",
			Heading: output.CountText(len(nodes), "node") + " registered",
		}
		for _, node := range nodes {
			warnOfDuplicate(command, node)
			list.Add(node.GetEntry(), upstreamNodeCells(node.GetEntry())...)
		}
		return l.print(command, list)
	})
}

// upstreamNodeCells returns the cells that upstream's tool prints for a node.
func upstreamNodeCells(entry *controlplanepb.NodeEntry) []string {
	state := "Unknown"
	switch entry.GetStatus() {
	case controlplanepb.NodeStatus_NODE_STATUS_CONNECTED:
		state = "Connected"
	case controlplanepb.NodeStatus_NODE_STATUS_NOT_CONNECTED:
		state = "NotConnected"
	}
	if len(entry.GetConnections()) == 0 {
		return []string{entry.GetId(), entry.GetDomain(), state, output.Absent, output.Absent, output.Absent, output.Absent}
	}
	first := entry.GetConnections()[0]
	return []string{
		entry.GetId(), entry.GetDomain(), state, first.GetEndpoint(), output.OptionalText(first.ExternalEndpoint),
		strconv.FormatBool(first.GetTlsRequired()), output.EnumText(first.GetAuthMethod()),
	}
}

func upstreamLinkListCommand(base *lister) *cobra.Command {
	l := &linkList{lister: base}
	list := listCommand(linkListHelp, l.runUpstream)
	l.filter.define(list, l.client, upstreamFilterNames)
	return list
}

// runUpstream lists the links without their traffic, and with upstream's status, which is UNKNOWN for a deleted
// link. The heading counts rows.
func (l *linkList) runUpstream(command *cobra.Command) error {
	links, err := l.client.FetchAll(command, "list links", l.request(), client.API.ListLinks)
	if err == nil && len(links) == 0 {
		err = l.filter.warnOfUnknown(command, l.client, "list links")
	}
	if err != nil {
		return err
	}
	list := linkListing(false)
	for _, link := range links {
		if l.filter.all || link.GetStatus() == controlplanepb.LinkStatus_LINK_STATUS_APPLIED {
			list.Add(link, link.GetLinkId(), link.GetSourceNodeId(), link.GetDestNodeId(), link.GetDestEndpoint(),
				output.StatusText(link.GetStatus()), output.SecondsText(link.GetLastUpdated()), output.OrAbsent(link.GetStatusMsg()))
		}
	}
	list.Heading = fmt.Sprintf("Links: %d (%s)", len(list.Items), l.filter.statusesText())
	return l.print(command, list)
}

func upstreamRouteListCommand(base *lister) *cobra.Command {
	l := &routeList{lister: base}
	return l.command(upstreamFilterNames, l.runUpstream)
}

// runUpstream lists the routes. The heading counts rows, of which a route has one for each announcer.
func (l *routeList) runUpstream(command *cobra.Command) error {
	var routes *routeRows
	err := l.client.Connect(command, 0, "list routes", func(ctx context.Context, api client.API) error {
		routes = l.newRows(command) // Each attempt begins anew, since a replica may fail in the middle of the list.
		return routes.addEntries(ctx, api)
	})
	if err == nil && routes.received == 0 {
		err = l.filter.warnOfUnknown(command, l.client, "list routes")
	}
	if err != nil {
		return err
	}
	list := routeListing()
	list.Heading = fmt.Sprintf("Routes: %d (%s)", routes.listed, l.filter.statusesText())
	return l.finish(command, routes.writer, list)
}

func upstreamGroupListCommand(l *lister, word groupTermAndRPCs) *cobra.Command {
	return listCommand("List the "+word.singular+"s and their nodes", func(command *cobra.Command) error {
		groups, err := fetchGroups(l.client, command, "list "+word.singular+"s", word)
		if err != nil {
			return err
		}
		list := output.Listing{
			DocumentKey: word.singular + "s", Columns: word.columnHeading + " NODES NODE_COUNT", UpstreamWideColumns: "NODE_COUNT",
			Heading: output.CountText(len(groups), word.singular),
		}
		for _, group := range groups {
			list.Add(group, group.GetDomainName(), l.wordsCell(group.GetNodes(), noNodesCell), strconv.Itoa(len(group.GetNodes())))
		}
		return l.print(command, list)
	})
}
