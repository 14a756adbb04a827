package cli

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/northbound/rows"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// trafficColumns are the rate columns of the list of links. OUT is what a link's source sends, and IN
// is what it receives.
const trafficColumns = "MSGS_OUT/S MSGS_IN/S BYTES_OUT/S BYTES_IN/S"

const unknownCell = "unknown"

func linkListing(withTraffic bool) listing {
	traffic := ""
	if withTraffic {
		traffic = trafficColumns
	}
	return listing{
		documentKey: "links", columns: "LINK_ID SOURCE DEST_NODE DEST_ENDPOINT STATUS UPDATED " + traffic + " MESSAGE",
		wideColumns: "LINK_ID DEST_ENDPOINT MESSAGE " + traffic, upstreamWideColumns: "UPDATED MESSAGE",
	}
}

// showsTraffic reports whether the list of links has the traffic. It has none in slimctl, which keeps
// upstream's columns, and none with --watch, which would reprint every row whenever a rate changes.
func (t *commandTree) showsTraffic() bool { return t.vocabulary.isSlimCP && !t.watch }

func (t *commandTree) listLinks(command *cobra.Command, filter filterFlags) error {
	var links []*slimcppb.LinkRow
	request := &controlplanepb.LinkListRequest{SrcNodeId: filter.origin, DestNodeId: filter.target}
	err := t.readRows(command, "list links", func(ctx context.Context, c client) (err error) {
		links, err = receiveAll(c.ListLinkRows(ctx, request))
		return err
	}, func(ctx context.Context, c client) error {
		entries, err := receiveAll(c.ListLinks(ctx, request))
		links = mapSlice(entries, rows.LinkOfEntry)
		return err
	})
	if err == nil && len(links) == 0 {
		err = t.checkFilter(command, "list links", filter)
	}
	if err != nil {
		return err
	}
	hidden := hiddenCounts{}
	links = filterSlice(links, func(link *slimcppb.LinkRow) bool {
		inGroup := t.groupFilter == "" || link.GetSourceGroup() == t.groupFilter || link.GetDestGroup() == t.groupFilter
		return inGroup && hidden.shows(filter, t.linkStatus(link))
	})
	list := linkListing(t.showsTraffic())
	list.heading = t.linksHeading(links, filter, hidden.String())
	for _, link := range links {
		if !t.showsTraffic() {
			link.Traffic = nil
		}
		list.add(t.withRow(link.GetEntry(), link), t.linkCells(link)...)
	}
	return t.print(command, list)
}

func (t *commandTree) linkCells(link *slimcppb.LinkRow) []string {
	entry := link.GetEntry()
	dest := entry.GetDestNodeId()
	// A link has no destination node until a node claims it, so show the endpoint that it dials.
	if t.vocabulary.isSlimCP && t.format == formatTable {
		dest = cmp.Or(dest, entry.GetDestEndpoint())
	}
	cells := []string{
		entry.GetLinkId(), entry.GetSourceNodeId(), t.orAbsent(dest), t.orAbsent(entry.GetDestEndpoint()),
		t.linkStatus(link), secondsText(entry.GetLastUpdated()),
	}
	if t.showsTraffic() {
		cells = append(cells, trafficCells(link.GetTraffic())...)
	}
	return append(cells, orAbsent(entry.GetStatusMsg()))
}

// linkStatus returns the status column of a link. slimctl has upstream's status, which is UNKNOWN for a
// deleted link.
func (t *commandTree) linkStatus(link *slimcppb.LinkRow) string {
	if t.vocabulary.isSlimCP {
		return link.GetState()
	}
	return statusText(link.GetEntry().GetStatus())
}

// trafficCells formats a link's rates as plain numbers without units, so that they can be sorted and summed.
func trafficCells(traffic *slimcppb.LinkTraffic) []string {
	if traffic == nil {
		return []string{unknownCell, unknownCell, unknownCell, unknownCell}
	}
	out, in := traffic.GetToDest(), traffic.GetToSource()
	return []string{
		fmt.Sprintf("%.1f", out.GetMessagesPerSecond()), fmt.Sprintf("%.1f", in.GetMessagesPerSecond()),
		fmt.Sprintf("%.0f", out.GetBytesPerSecond()), fmt.Sprintf("%.0f", in.GetBytesPerSecond()),
	}
}

// linksHeading returns the heading of the list of links. slim-cp counts links as "status" does; slimctl
// counts rows, as upstream does.
func (t *commandTree) linksHeading(links []*slimcppb.LinkRow, filter filterFlags, hidden string) string {
	if t.vocabulary.isSlimCP && hidden != "" {
		return fmt.Sprintf("Links: %d applied; --all also shows %s", len(links), hidden)
	}
	deleted, pairs := 0, 0
	for _, link := range links {
		switch {
		case !t.vocabulary.isSlimCP:
		case link.GetEntry().GetDeleted():
			deleted++
		case link.GetEntry().GetLinkId() == absent:
			pairs++
		}
	}
	return fmt.Sprintf("Links: %d (%s)", len(links)-deleted-pairs, filter.statusesText()) +
		formatNonZero(", deleted: %d", deleted) + formatNonZero(", pairs of groups without a link: %d", pairs)
}
