package cli

import (
	"strconv"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/cmdline"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
)

func connectionCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	l := newLister(c, printer)
	list := connectionListCommand(l)
	l.addSortFlag(list, connectionListing())
	l.addWatchFlag(list) // The list has no --stale, since it queries a node and not the replicated state.
	return connectionNoun(list)
}

func connectionNoun(list *cobra.Command) *cobra.Command {
	return nounCommand(&cobra.Command{
		Use:     "connection",
		Aliases: []string{"conn"},
		Short:   "Connections of a node",
	}, list)
}

func connectionListCommand(l *lister) *cobra.Command {
	var nodeID string
	list := listCommand("List the connections that a node has now", func(command *cobra.Command) error {
		return listConnections(l, command, nodeID)
	})
	list.Flags().StringVarP(&nodeID, nodeIDFlag, "n", "", "id of the node to ask")
	// The flag was defined just above; the only error is that it does not exist.
	_ = list.MarkFlagRequired(nodeIDFlag)
	cmdline.CompleteFlag(list, nodeIDFlag, completeWith(nodeNames(l.client)))
	return list
}

func connectionListing() output.Listing {
	return output.Listing{
		DocumentKey: "connections", Columns: "CONN_ID TYPE DIRECTION ENDPOINT LINK_ID CONFIG",
		WideColumns: "LINK_ID CONFIG", UpstreamWideColumns: "CONFIG",
	}
}

func listConnections(l *lister, command *cobra.Command, nodeID string) error {
	answer, err := l.client.Fetch(command, "list connections of "+nodeID, &controlplanepb.Node{Id: nodeID}, client.API.ListConnections)
	if err != nil {
		return err
	}
	list := connectionListing()
	list.Heading = "Connections for node: " + nodeID + "\n" + output.CountText(len(answer.GetEntries()), "connection")
	for _, connection := range answer.GetEntries() {
		list.Add(connection, strconv.FormatUint(connection.GetId(), 10),
			connectionType(connection.GetConnectionType()), connectionDirection(connection.GetDirection()),
			connectionEndpoint(connection),
			l.printer.OptionalCell(output.OptionalText(connection.LinkId)), output.OrAbsent(connection.GetConfigData()))
	}
	return l.print(command, list)
}

// connectionEndpoint names the remote end of a connection: "APP" for an application, or else the remote
// node's id.
func connectionEndpoint(connection *controllerpb.ConnectionEntry) string {
	if connection.GetConnectionType() == controllerpb.ConnectionType_CONNECTION_TYPE_EDGE {
		return "APP"
	}
	return output.OptionalText(connection.PeerNodeId)
}

func connectionType(kind controllerpb.ConnectionType) string {
	switch kind {
	case controllerpb.ConnectionType_CONNECTION_TYPE_REMOTE:
		return "Remote"
	case controllerpb.ConnectionType_CONNECTION_TYPE_PEER:
		return "Peer"
	case controllerpb.ConnectionType_CONNECTION_TYPE_EDGE:
		return "Edge"
	default:
		return "Local"
	}
}

func connectionDirection(direction controllerpb.ConnectionDirection) string {
	if direction == controllerpb.ConnectionDirection_CONNECTION_DIRECTION_INCOMING {
		return "Incoming"
	}
	return "Outgoing"
}
