package cli

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
)

func (t *commandTree) linkCommand() *cobra.Command {
	var filter filterFlags
	list := listCommand("List the links of the control plane", func(command *cobra.Command) error {
		return t.listLinks(command, filter)
	})
	filter.define(list, t)
	t.addGroupFlag(list, "only the links from or to this `group`")
	t.addSortFlag(list, linkListing(true))
	word := t.vocabulary.groupNoun.singular
	var segment string
	add := verbCommand("add A B", "Link two "+word+"s", func(command *cobra.Command, args []string) error {
		return t.addLink(command, args[0], args[1], segment)
	})
	remove := removeCommand("A B", "Remove the link between two "+word+"s", func(command *cobra.Command, args []string) error {
		return t.removeLink(command, args[0], args[1], segment)
	})
	for _, command := range []*cobra.Command{add, remove} {
		command.Flags().StringVarP(&segment, "segment", "s", defaultSegment, "segment of the topology")
		completeFlag(command, "segment", completeWith(t.segmentNames))
		command.ValidArgsFunction = completeArgs(t.groupNames, t.groupNames)
	}
	return nounCommand(&cobra.Command{
		Use:   "link",
		Short: "Links between nodes of different " + word + "s",
	}, list, add, remove)
}

// defaultSegment is the segment of a link where none is named.
const defaultSegment = "default"

func (t *commandTree) addLink(command *cobra.Command, a, b, segment string) error {
	answer, err := submit(t, command, "add link "+pairText(a, b), &controlplanepb.AddTopologyLinkRequest{DomainA: a, DomainB: b, Segment: segment}, client.AddTopologyLink)
	if err != nil {
		return err
	}
	text := fmt.Sprintf("Link %s added", pairText(a, b))
	if segment != defaultSegment {
		text += fmt.Sprintf(" in segment '%s'", segment)
	}
	for _, warning := range answer.GetWarnings() {
		text += "\n  Warning: " + printable(warning)
	}
	return t.printMessage(command, text+"\n", answer, pairText(a, b))
}

func (t *commandTree) removeLink(command *cobra.Command, a, b, segment string) error {
	text := fmt.Sprintf("Link %s removed", pairText(a, b))
	if segment != defaultSegment {
		text += fmt.Sprintf(" from segment '%s'", segment)
	}
	request := &controlplanepb.RemoveTopologyLinkRequest{DomainA: a, DomainB: b, Segment: segment}
	return submitAndPrint(t, command, "remove link "+pairText(a, b), request, client.RemoveTopologyLink, text, pairText(a, b))
}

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

func (t *commandTree) listLinks(command *cobra.Command, filter filterFlags) error {
	fetched, err := t.fetchLinkList(command, &controlplanepb.LinkListRequest{SrcNodeId: filter.origin, DestNodeId: filter.target})
	links := fetched.links
	if err == nil && len(links) == 0 {
		err = t.checkFilter(command, "list links", filter)
	}
	if err != nil {
		return err
	}
	if links, err = t.linksOfGroup(command, links); err != nil {
		return err
	}
	links, hidden := filterByStatus(links, filter, t.linkStatus)
	list := linkListing(t.showsTraffic())
	list.heading = t.linksHeading(links, filter, hidden)
	for _, link := range links {
		dest := link.GetDestNodeId()
		if t.vocabulary.isSlimCP && t.format == formatTable { // A link has no destination node until a node claims it, so show the endpoint that it dials.
			dest = cmp.Or(dest, link.GetDestEndpoint())
		}
		cells := []string{
			link.GetLinkId(), link.GetSourceNodeId(), t.orAbsent(dest), t.orAbsent(link.GetDestEndpoint()),
			t.linkStatus(link), secondsText(link.GetLastUpdated()),
		}
		if t.showsTraffic() {
			cells = append(cells, trafficCells(fetched.traffic[link.GetLinkId()])...)
		}
		list.add(link, append(cells, orAbsent(link.GetStatusMsg()))...)
	}
	return t.print(command, list)
}

// filterByStatus keeps the applied entries, or all entries with --all. hidden counts the omitted
// entries by status, as in "1 failed, 2 pending".
func filterByStatus[T any](entries []T, filter filterFlags, status func(T) string) (shown []T, hidden string) {
	counts := map[string]int{}
	for _, entry := range entries {
		if word := status(entry); filter.all || word == "APPLIED" {
			shown = append(shown, entry)
		} else {
			counts[word]++
		}
	}
	return shown, strings.Join(mapSlice(slices.Sorted(maps.Keys(counts)), func(word string) string {
		return fmt.Sprintf("%d %s", counts[word], strings.ToLower(word))
	}), ", ")
}

// linksOfGroup keeps the links from or to the group of --group. A link that no node has claimed has no
// destination node, so it is matched by the endpoint that it dials.
func (t *commandTree) linksOfGroup(command *cobra.Command, links []*controlplanepb.LinkEntry) ([]*controlplanepb.LinkEntry, error) {
	if t.groupFilter == "" {
		return links, nil
	}
	nodes, _, err := t.fetchNodes(command, "list links")
	if err != nil {
		return nil, err
	}
	bare := strings.NewReplacer("http://", "", "https://", "").Replace
	offered := map[string]bool{}
	for _, node := range nodes {
		for _, detail := range node.GetConnections() {
			if t.inGroup(node.GetId()) && detail.GetExternalEndpoint() != "" {
				offered[bare(detail.GetExternalEndpoint())] = true
			}
		}
	}
	return filterSlice(links, func(link *controlplanepb.LinkEntry) bool {
		source, dest := link.GetSourceNodeId(), link.GetDestNodeId()
		if link.GetLinkId() == absent { // This row is a pair of groups without a link.
			return source == t.groupFilter || dest == t.groupFilter
		}
		return t.inGroup(source) || t.inGroup(dest) || dest == "" && offered[bare(link.GetDestEndpoint())]
	}), nil
}

// linksHeading returns the heading of the list of links. slim-cp counts links as "status" does; slimctl
// counts rows, as upstream does.
func (t *commandTree) linksHeading(links []*controlplanepb.LinkEntry, filter filterFlags, hidden string) string {
	if t.vocabulary.isSlimCP && hidden != "" {
		return fmt.Sprintf("Links: %d applied; --all also shows %s", len(links), hidden)
	}
	deleted, pairs := 0, 0
	for _, link := range links {
		switch {
		case !t.vocabulary.isSlimCP:
		case link.GetDeleted():
			deleted++
		case link.GetLinkId() == absent:
			pairs++
		}
	}
	return fmt.Sprintf("Links: %d (%s)", len(links)-deleted-pairs, filter.statusesText()) +
		formatNonZero(", deleted: %d", deleted) + formatNonZero(", pairs of groups without a link: %d", pairs)
}

// linkStatus returns the status column of a link. On the wire there is no status for a deleted link:
// slim-cp shows DELETED, and slimctl shows UNKNOWN as upstream's tool does.
func (t *commandTree) linkStatus(link *controlplanepb.LinkEntry) string {
	if link.GetDeleted() && t.vocabulary.isSlimCP {
		return "DELETED"
	}
	return statusText(link.GetStatus())
}
