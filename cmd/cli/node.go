package cli

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/slim-cp/slim-cp/northbound/rows"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// duplicateKey is a key in the gRPC trailer of ListNodes. Its values are the node ids that two
// processes use at once.
const duplicateKey = "slimcp-duplicate-bin"

func (t *commandTree) nodeCommand() *cobra.Command {
	list := listCommand("List the nodes", t.listNodes)
	t.addGroupFlag(list, "only the nodes of this `group`")
	t.addSortFlag(list, t.nodeListing())
	verbs := []*cobra.Command{list}
	if t.vocabulary.isSlimCP {
		verbs = append(verbs, t.showNodeCommand(), t.drainCommand(), t.undrainCommand(), t.forgetNodeCommand())
		verbs = append(verbs, t.evictionCommands("Node", "ID", t.nodeNames)...)
	}
	return nounCommand(&cobra.Command{
		Use:     "node",
		Aliases: []string{"n", "nodes", "instance"},
		Short:   "Data-plane nodes known to the control plane",
	}, verbs...)
}

func (t *commandTree) nodeListing() listing {
	list := listing{
		documentKey: "nodes", columns: "NODE_ID " + t.vocabulary.groupNoun.columnHeading + " STATUS ENDPOINT PUBLIC_ENDPOINT TLS AUTH",
		wideColumns: "GROUP ENDPOINT TLS AUTH", upstreamWideColumns: "TLS AUTH", subjectColumn: "NODE_ID",
	}
	if t.vocabulary.isSlimCP {
		list.columns, list.wideColumns = list.columns+" SIDECAR", list.wideColumns+" SIDECAR"
	}
	return list
}

func (t *commandTree) fetchNodes(command *cobra.Command, action string) ([]*controlplanepb.NodeEntry, error) {
	return fetchAll(t, command, action, &controlplanepb.NodeListRequest{}, client.ListNodes)
}

func (t *commandTree) fetchNodeRows(command *cobra.Command) (nodes []*slimcppb.NodeRow, err error) {
	request := &controlplanepb.NodeListRequest{}
	err = t.readRows(command, "list nodes", func(ctx context.Context, c client) (err error) {
		nodes, err = receiveAll(c.ListNodeRows(ctx, request))
		return err
	}, func(ctx context.Context, c client) error {
		var trailer metadata.MD
		entries, err := receiveAll(c.ListNodes(ctx, request, grpc.Trailer(&trailer)))
		nodes = mapSlice(entries, rows.NodeOfEntry)
		for _, node := range nodes {
			node.Duplicate = slices.Contains(trailer.Get(duplicateKey), node.GetEntry().GetId())
		}
		return err
	})
	return nodes, err
}

func (t *commandTree) listNodes(command *cobra.Command) error {
	nodes, err := t.fetchNodeRows(command)
	if err != nil {
		return err
	}
	list, connected := t.nodeListing(), 0
	for _, node := range nodes {
		entry := node.GetEntry()
		if !t.inGroup(entry.GetId()) {
			continue
		}
		if node.GetDuplicate() {
			warn(command, "two processes use the id "+printable(entry.GetId())+`; "slim-cp status" shows their addresses`)
		}
		if entry.GetStatus() == controlplanepb.NodeStatus_NODE_STATUS_CONNECTED {
			connected++
		}
		if t.vocabulary.isSlimCP {
			list.add(t.withRow(entry, node), nodeCells(node)...)
		} else {
			list.add(entry, upstreamNodeCells(entry)...)
		}
	}
	list.heading = countText(len(list.items), "node") + " registered"
	if t.vocabulary.isSlimCP && connected < len(list.items) {
		list.heading += fmt.Sprintf(", %d connected", connected)
	}
	return t.print(command, list)
}

func nodeCells(node *slimcppb.NodeRow) []string {
	entry, tls := node.GetEntry(), absent
	listener := rows.ShownListener(entry)
	if listener != nil {
		tls = strconv.FormatBool(listener.GetTlsRequired())
	}
	return []string{
		entry.GetId(), orAbsent(entry.GetDomain()), nodeStateText(node), orAbsent(listener.GetEndpoint()), orAbsent(listener.GetExternalEndpoint()),
		tls, orAbsent(node.GetAuth()), orAbsent(node.GetSidecarVersion()),
	}
}

// nodeStateText returns a node's state, and its marks in parentheses.
func nodeStateText(node *slimcppb.NodeRow) string {
	marks := slices.Clone(node.GetMarks())
	if since := node.GetCutOffSinceUnixNanos(); since != 0 && len(marks) > 0 {
		marks[0] += " since " + nanosText(since)
	} else if node.GetSidecarVersion() != "" && node.GetEntry().GetStatus() == controlplanepb.NodeStatus_NODE_STATUS_CONNECTED {
		marks = slices.Insert(marks, 0, "sidecar")
	}
	return withMarks(node.GetState(), marks)
}

func withMarks(state string, marks []string) string {
	if len(marks) == 0 {
		return state
	}
	return state + " (" + strings.Join(marks, ", ") + ")"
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
		return []string{entry.GetId(), entry.GetDomain(), state, absent, absent, absent, absent}
	}
	first := entry.GetConnections()[0]
	return []string{
		entry.GetId(), entry.GetDomain(), state, first.GetEndpoint(), optionalText(first.ExternalEndpoint),
		strconv.FormatBool(first.GetTlsRequired()), enumText(first.GetAuthMethod()),
	}
}
