package cli

import (
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
)

func segmentCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	l := &segmentList{lister: newLister(c, printer), word: groupNoun(), hasCountKeys: true}
	list := l.stateCommand("List the segments", l.run)
	l.addGroupFlag(list, "only the segments with this `group`, and in them only its links")
	l.addSortFlag(list, l.listing())
	l.verbose.define(list, "list all groups and links of each segment")
	return segmentNoun(c, printer, groupNoun(), list)
}

// segmentNoun builds "segment" around a program's own list command.
func segmentNoun(c *client.Client, printer *output.Printer, word groupTermAndRPCs, list *cobra.Command) *cobra.Command {
	add := verbCommand("add NAME", "Add a segment", func(command *cobra.Command, args []string) error {
		name := args[0]
		request := &controlplanepb.AddSegmentRequest{Name: name}
		return submitAndPrint(c, printer, command, "add segment "+name, request, client.API.AddSegment, "Segment '"+name+"' added", name)
	})
	remove := removeCommand("NAME", "Remove a segment with its links", func(command *cobra.Command, args []string) error {
		name := args[0]
		request := &controlplanepb.RemoveSegmentRequest{Name: name}
		return submitAndPrint(c, printer, command, "remove segment "+name, request, client.API.RemoveSegment, "Segment '"+name+"' removed", name)
	}, segmentNames(c))
	return nounCommand(&cobra.Command{
		Use:   "segment",
		Short: "Segments: separate topologies over the " + word.singular + "s",
	}, list, add, remove)
}

func fetchSegments(c *client.Client, command *cobra.Command) ([]*controlplanepb.SegmentEntry, error) {
	answer, err := c.Fetch(command, "list segments", &controlplanepb.SegmentListRequest{}, client.API.ListSegments)
	return answer.GetSegments(), err
}

// segmentList is "segment list".
type segmentList struct {
	*lister
	word groupTermAndRPCs
	// hasCountKeys is true if a segment's document also has the numbers of its groups and links.
	hasCountKeys bool
}

func (l *segmentList) listing() output.Listing {
	counts := l.word.columnHeading + "_COUNT LINK_COUNT"
	return output.Listing{
		DocumentKey: "segments", Columns: "SEGMENT " + l.word.pluralHeading + " LINKS " + counts,
		WideColumns: counts, UpstreamWideColumns: counts, ListColumns: "GROUPS LINKS",
	}
}

func (l *segmentList) run(command *cobra.Command) error {
	segments, err := fetchSegments(l.client, command)
	if err != nil {
		return err
	}
	if l.group.name != "" {
		segments = xslices.Filter(segments, func(segment *controlplanepb.SegmentEntry) bool {
			return slices.Contains(segment.GetDomains(), l.group.name)
		})
		for _, segment := range segments {
			segment.Edges = xslices.Filter(segment.GetEdges(), func(edge *controlplanepb.SegmentEdge) bool {
				return edge.GetDomainA() == l.group.name || edge.GetDomainB() == l.group.name
			})
		}
	}
	list := l.listing()
	list.Heading = output.CountText(len(segments), "segment")
	for _, segment := range segments {
		groups := segment.GetDomains()
		edges := xslices.Map(segment.GetEdges(), func(edge *controlplanepb.SegmentEdge) string {
			return pairText(edge.GetDomainA(), edge.GetDomainB())
		})
		var entry any = segment
		if l.hasCountKeys {
			entry = output.Extend(segment, map[string]any{"group_count": len(groups), "link_count": len(edges)})
		}
		list.Add(entry, segment.GetName(), l.wordsCell(groups, output.Absent), l.wordsCell(edges, output.Absent),
			strconv.Itoa(len(groups)), strconv.Itoa(len(edges)))
	}
	return l.print(command, list)
}
