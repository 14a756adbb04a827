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

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	"github.com/slim-cp/slim-cp/northbound/rows"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// duplicateKey is a key in the gRPC trailer of ListNodes. Its values are the node ids that two
// processes use at once.
const duplicateKey = "slimcp-duplicate-bin"

func nodeCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	l := newLister(c, printer)
	list := l.stateCommand("List the nodes", func(command *cobra.Command) error { return listNodes(l, command) })
	l.addGroupFlag(list, "only the nodes of this `group`")
	l.addSortFlag(list, nodeListing())
	node := nodeNoun(list, showNodeCommand(c, printer), drainCommand(c, printer), undrainCommand(c, printer), forgetNodeCommand(c, printer))
	node.AddCommand(evictionCommands(c, printer, "Node", "ID", nodeNames(c))...)
	return node
}

func nodeNoun(verbs ...*cobra.Command) *cobra.Command {
	return nounCommand(&cobra.Command{
		Use:     "node",
		Aliases: []string{"n", "nodes", "instance"},
		Short:   "Data-plane nodes known to the control plane",
	}, verbs...)
}

func nodeListing() output.Listing {
	return output.Listing{
		DocumentKey: "nodes", Columns: "NODE_ID GROUP STATUS ENDPOINT PUBLIC_ENDPOINT TLS AUTH SIDECAR",
		WideColumns: "GROUP ENDPOINT TLS AUTH SIDECAR", SubjectColumn: "NODE_ID",
	}
}

func fetchNodes(c *client.Client, command *cobra.Command, action string) ([]*controlplanepb.NodeEntry, error) {
	return c.FetchAll(command, action, &controlplanepb.NodeListRequest{}, client.API.ListNodes)
}

// nodeRowsOfEntries reads the nodes by upstream's API.
func nodeRowsOfEntries(ctx context.Context, api client.API) ([]*slimcppb.NodeRow, error) {
	var trailer metadata.MD
	entries, err := client.ReceiveAll(api.ListNodes(ctx, &controlplanepb.NodeListRequest{}, grpc.Trailer(&trailer)))
	nodes := xslices.Map(entries, rows.NodeOfEntry)
	for _, node := range nodes {
		node.Duplicate = slices.Contains(trailer.Get(duplicateKey), node.GetEntry().GetId())
	}
	return nodes, err
}

func warnOfDuplicate(command *cobra.Command, node *slimcppb.NodeRow) {
	if node.GetDuplicate() {
		output.Warn(command, "two processes use the id "+output.Printable(node.GetEntry().GetId())+`; "slim-cp status" shows their addresses`)
	}
}

func listNodes(l *lister, command *cobra.Command) error {
	var nodes []*slimcppb.NodeRow
	err := l.client.Connect(command, 0, "list nodes", func(ctx context.Context, api client.API) (err error) {
		nodes, err = client.ReceiveAll(api.ListNodeRows(ctx, &controlplanepb.NodeListRequest{}))
		return err
	})
	if err != nil {
		return err
	}
	list, connected := nodeListing(), 0
	for _, node := range nodes {
		entry := node.GetEntry()
		if !l.group.acceptsNode(entry.GetId()) {
			continue
		}
		warnOfDuplicate(command, node)
		if entry.GetStatus() == controlplanepb.NodeStatus_NODE_STATUS_CONNECTED {
			connected++
		}
		list.Add(l.withRow(entry, node), nodeCells(node)...)
	}
	list.Heading = output.CountText(len(list.Items), "node") + " registered"
	if connected < len(list.Items) {
		list.Heading += fmt.Sprintf(", %d connected", connected)
	}
	return l.print(command, list)
}

func nodeCells(node *slimcppb.NodeRow) []string {
	entry, tls := node.GetEntry(), output.Absent
	listener := rows.ShownListener(entry)
	if listener != nil {
		tls = strconv.FormatBool(listener.GetTlsRequired())
	}
	return []string{
		entry.GetId(), output.OrAbsent(entry.GetDomain()), nodeStateText(node),
		output.OrAbsent(listener.GetEndpoint()), output.OrAbsent(listener.GetExternalEndpoint()),
		tls, output.OrAbsent(node.GetAuth()), output.OrAbsent(node.GetSidecarVersion()),
	}
}

// nodeStateText returns a node's state, and its marks in parentheses.
func nodeStateText(node *slimcppb.NodeRow) string {
	marks := slices.Clone(node.GetMarks())
	if since := node.GetCutOffSinceUnixNanos(); since != 0 && len(marks) > 0 {
		marks[0] += " since " + output.NanosText(since)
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
