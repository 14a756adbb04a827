package cli

import (
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
)

func (t *commandTree) segmentCommand() *cobra.Command {
	list := listCommand("List the segments", t.listSegments)
	t.addGroupFlag(list, "only the segments with this `group`, and in them only its links")
	t.addSortFlag(list, t.segmentListing())
	t.addVerboseFlag(list, "list all groups and links of each segment")
	add := verbCommand("add NAME", "Add a segment", func(command *cobra.Command, args []string) error {
		return submitAndPrint(t, command, "add segment "+args[0], &controlplanepb.AddSegmentRequest{Name: args[0]}, client.AddSegment, "Segment '"+args[0]+"' added", args[0])
	})
	remove := removeCommand("NAME", "Remove a segment with its links", func(command *cobra.Command, args []string) error {
		return submitAndPrint(t, command, "remove segment "+args[0], &controlplanepb.RemoveSegmentRequest{Name: args[0]}, client.RemoveSegment, "Segment '"+args[0]+"' removed", args[0])
	}, t.segmentNames)
	return nounCommand(&cobra.Command{
		Use:   "segment",
		Short: "Segments: separate topologies over the " + t.vocabulary.groupNoun.singular + "s",
	}, list, add, remove)
}

func (t *commandTree) fetchSegments(command *cobra.Command) ([]*controlplanepb.SegmentEntry, error) {
	answer, err := fetch(t, command, "list segments", &controlplanepb.SegmentListRequest{}, client.ListSegments)
	return answer.GetSegments(), err
}

func (t *commandTree) segmentListing() listing {
	word := t.vocabulary.groupNoun
	counts := word.columnHeading + "_COUNT LINK_COUNT"
	return listing{documentKey: "segments", columns: "SEGMENT " + word.pluralHeading + " LINKS " + counts, wideColumns: counts, upstreamWideColumns: counts, listColumns: "GROUPS LINKS"}
}

func (t *commandTree) listSegments(command *cobra.Command) error {
	segments, err := t.fetchSegments(command)
	if err != nil {
		return err
	}
	if t.groupFilter != "" {
		segments = filterSlice(segments, func(segment *controlplanepb.SegmentEntry) bool {
			return slices.Contains(segment.GetDomains(), t.groupFilter)
		})
		for _, segment := range segments {
			segment.Edges = filterSlice(segment.GetEdges(), func(edge *controlplanepb.SegmentEdge) bool {
				return edge.GetDomainA() == t.groupFilter || edge.GetDomainB() == t.groupFilter
			})
		}
	}
	list := t.segmentListing()
	list.heading = countText(len(segments), "segment")
	for _, segment := range segments {
		groups := segment.GetDomains()
		edges := mapSlice(segment.GetEdges(), func(edge *controlplanepb.SegmentEdge) string { return pairText(edge.GetDomainA(), edge.GetDomainB()) })
		var entry any = segment
		if t.vocabulary.isSlimCP {
			entry = extended{segment, map[string]any{"group_count": len(groups), "link_count": len(edges)}}
		}
		list.add(entry, segment.GetName(), t.wordsCell(groups, absent), t.wordsCell(edges, absent), strconv.Itoa(len(groups)), strconv.Itoa(len(edges)))
	}
	return t.print(command, list)
}
