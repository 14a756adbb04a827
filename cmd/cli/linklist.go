package cli

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const linkListHelp = "List the links of the control plane"

// trafficColumns are the rate columns of the list of links. OUT is what a link's source sends, and IN
// is what it receives.
const trafficColumns = "MSGS_OUT/S MSGS_IN/S BYTES_OUT/S BYTES_IN/S"

func linkListing(withTraffic bool) output.Listing {
	traffic := ""
	if withTraffic {
		traffic = trafficColumns
	}
	return output.Listing{
		DocumentKey: "links", Columns: "LINK_ID SOURCE DEST_NODE DEST_ENDPOINT STATUS UPDATED " + traffic + " MESSAGE",
		WideColumns: "LINK_ID DEST_ENDPOINT MESSAGE " + traffic, UpstreamWideColumns: "UPDATED MESSAGE",
	}
}

// linkList is "link list".
type linkList struct {
	*lister
	filter filterFlags
}

// showsTraffic reports whether the list has the traffic. It has none with --watch, which would reprint every
// row whenever a rate changes.
func (l *linkList) showsTraffic() bool { return !l.options.Watched }

func (l *linkList) request() *controlplanepb.LinkListRequest {
	return &controlplanepb.LinkListRequest{SrcNodeId: l.filter.origin, DestNodeId: l.filter.target}
}

func (l *linkList) run(command *cobra.Command) error {
	var links []*slimcppb.LinkRow
	err := l.client.Connect(command, 0, "list links", func(ctx context.Context, api client.API) (err error) {
		links, err = client.ReceiveAll(api.ListLinkRows(ctx, l.request()))
		return err
	})
	if err == nil && len(links) == 0 {
		err = l.filter.checkForLinks(command, l.client)
	}
	if err != nil {
		return err
	}
	hidden := hiddenCounts{}
	links = xslices.Filter(links, func(link *slimcppb.LinkRow) bool {
		return l.group.accepts(link.GetSourceGroup(), link.GetDestGroup()) && hidden.shows(l.filter, link.GetState())
	})
	list := linkListing(l.showsTraffic())
	list.Heading = l.heading(links, hidden.String())
	for _, link := range links {
		if !l.showsTraffic() {
			link.Traffic = nil
		}
		list.Add(l.withRow(link.GetEntry(), link), l.cells(link)...)
	}
	return l.print(command, list)
}

func (l *linkList) cells(link *slimcppb.LinkRow) []string {
	entry := link.GetEntry()
	dest := entry.GetDestNodeId()
	// A link has no destination node until a node claims it, so show the endpoint that it dials.
	if l.printer.Format == output.Table {
		dest = cmp.Or(dest, entry.GetDestEndpoint())
	}
	cells := []string{
		entry.GetLinkId(), entry.GetSourceNodeId(), output.OrAbsent(dest), output.OrAbsent(entry.GetDestEndpoint()),
		link.GetState(), output.SecondsText(entry.GetLastUpdated()),
	}
	if l.showsTraffic() {
		cells = append(cells, trafficCells(link.GetTraffic())...)
	}
	return append(cells, output.OrAbsent(entry.GetStatusMsg()))
}

// trafficCells formats a link's rates as plain numbers without units, so that they can be sorted and summed.
func trafficCells(traffic *slimcppb.LinkTraffic) []string {
	if traffic == nil {
		return []string{output.UnknownCell, output.UnknownCell, output.UnknownCell, output.UnknownCell}
	}
	out, in := traffic.GetToDest(), traffic.GetToSource()
	return []string{
		fmt.Sprintf("%.1f", out.GetMessagesPerSecond()), fmt.Sprintf("%.1f", in.GetMessagesPerSecond()),
		fmt.Sprintf("%.0f", out.GetBytesPerSecond()), fmt.Sprintf("%.0f", in.GetBytesPerSecond()),
	}
}

// heading returns the heading of the list of links, which counts them as "status" does.
func (l *linkList) heading(links []*slimcppb.LinkRow, hidden string) string {
	if hidden != "" {
		return fmt.Sprintf("Links: %d applied; --all also shows %s", len(links), hidden)
	}
	deleted, pairs := 0, 0
	for _, link := range links {
		switch {
		case link.GetEntry().GetDeleted():
			deleted++
		case link.GetEntry().GetLinkId() == output.Absent:
			pairs++
		}
	}
	return fmt.Sprintf("Links: %d (%s)", len(links)-deleted-pairs, l.filter.statusesText()) +
		output.FormatNonZero(", deleted: %d", deleted) + output.FormatNonZero(", pairs of groups without a link: %d", pairs)
}
