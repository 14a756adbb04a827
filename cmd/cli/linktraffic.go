package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// trafficColumns are the rate columns of the list of links. OUT is what a link's source sends, and IN
// is what it receives.
const trafficColumns = "MSGS_OUT/S MSGS_IN/S BYTES_OUT/S BYTES_IN/S"

const unknownCell = "unknown"

// linkList has the links and their traffic, as one replica reports them.
type linkList struct {
	links   []*controlplanepb.LinkEntry
	traffic map[string]*slimcppb.LinkTraffic // by the link's id
}

// showsTraffic reports whether the list of links has the traffic columns. It has none in slimctl, which
// keeps upstream's columns, and none with --watch, which would reprint every row whenever a rate
// changes.
func (t *commandTree) showsTraffic() bool { return t.vocabulary.isSlimCP && !t.watch }

// fetchLinkList fetches the links, and their traffic only if its columns are needed.
func (t *commandTree) fetchLinkList(command *cobra.Command, request *controlplanepb.LinkListRequest) (list linkList, err error) {
	err = t.connect(command, 0, "list links", func(ctx context.Context, c client) (err error) {
		list = linkList{traffic: map[string]*slimcppb.LinkTraffic{}}
		list.links, err = receiveAll(c.ListLinks(ctx, request))
		if err != nil || !t.showsTraffic() || t.format != formatWide && t.sortBy == "" {
			return err
		}
		entries, err := receiveAll(c.ListTraffic(ctx, &slimcppb.ListTrafficRequest{}))
		for _, entry := range entries {
			list.traffic[entry.GetLinkId()] = entry
		}
		return err
	})
	return list, err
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
