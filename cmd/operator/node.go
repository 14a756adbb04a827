package operator

import (
	"context"
	"fmt"
	"math/big"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// duplicateKey is in the trailer of a list of nodes with each id that two processes use.
const duplicateKey = "slimcp-duplicate-bin"

func (t *tree) nodeCommand() *cobra.Command {
	list := listCommand("List the nodes", t.listNodes)
	t.addGroupFlag(list, "only the nodes of this `group`")
	t.addSortFlag(list, t.nodeColumns())
	verbs := []*cobra.Command{list}
	if t.vocabulary.ownTables {
		verbs = append(verbs, t.showNodeCommand(), t.drainCommand(), t.undrainCommand(), t.forgetNodeCommand())
		verbs = append(verbs, t.evictionCommands("Node", "ID", t.nodeNames)...)
	}
	return nounCommand(&cobra.Command{
		Use:     "node",
		Aliases: []string{"n", "nodes", "instance"},
		Short:   "Data-plane nodes known to the control plane",
	}, verbs...)
}

func (t *tree) nodeColumns() []string {
	return []string{"NODE_ID", t.vocabulary.membership.heading, "STATUS", "ENDPOINT", "PUBLIC_ENDPOINT", "TLS", "AUTH"}
}

// fetchNodes returns all nodes, and the trailer, which says more of them.
func (t *tree) fetchNodes(command *cobra.Command, action string) (nodes []*controlplanepb.NodeEntry, trailer metadata.MD, err error) {
	err = t.read(command, action, func(ctx context.Context, connection *grpc.ClientConn) error {
		stream, err := newClient(connection).ListNodes(ctx, &controlplanepb.NodeListRequest{})
		if err != nil {
			return err
		}
		nodes, err = collect(stream)
		trailer = stream.Trailer()
		return err
	})
	return nodes, trailer, err
}

func (t *tree) listNodes(command *cobra.Command) error {
	nodes, trailer, err := t.fetchNodes(command, "list nodes")
	if err != nil {
		return err
	}
	departed, drained, held := departedOf(nodes, trailer), marked(nodes, trailer, "slimcp-drained-bin"), marked(nodes, trailer, "slimcp-held-bin")
	nodes = keep(nodes, func(node *controlplanepb.NodeEntry) bool { return t.inGroup(node.GetId()) })
	for _, id := range keep(trailer.Get(duplicateKey), t.inGroup) {
		fmt.Fprintf(command.ErrOrStderr(), "Warning: two processes use the id %s; \"slim-cp status\" shows their addresses\n", printable(id))
	}
	rows := make([][]string, len(nodes))
	connected, asked := 0, 0
	for i, node := range nodes {
		if node.GetStatus() == controlplanepb.NodeStatus_NODE_STATUS_CONNECTED {
			connected++
		}
		endpoint, public := nodeEndpoints(node)
		tls, auth := absent, absent
		if details := node.GetConnections(); len(details) > 0 {
			tls, auth = strconv.FormatBool(details[0].GetTlsRequired()), enumText(details[0].GetAuthMethod())
		}
		status := nodeStatus(node.GetStatus())
		if t.vocabulary.ownTables && departed[node.GetId()] {
			status = "Departed"
		}
		if t.vocabulary.ownTables && held[node.GetId()] {
			status = t.heldStatus(command, node, &asked)
		}
		if t.vocabulary.ownTables && drained[node.GetId()] {
			status += ",Drained"
		}
		rows[i] = []string{node.GetId(), t.orAbsent(node.GetDomain()), status, t.orAbsent(endpoint), t.orAbsent(public), tls, auth}
	}
	heading := counted(len(nodes), "node") + " registered"
	if t.vocabulary.ownTables && connected < len(nodes) {
		heading += fmt.Sprintf(", %d connected", connected)
	}
	return t.print(command, listing{
		heading: heading,
		columns: t.nodeColumns(),
		wide:    2,
		rows:    rows,
		key:     "nodes",
		entries: messages(nodes),
	})
}

// heldStatus is the status of a node with a sidecar. The list does not say since when a node is cut
// off, so the first few of those are asked for.
func (t *tree) heldStatus(command *cobra.Command, node *controlplanepb.NodeEntry, asked *int) string {
	if node.GetStatus() == controlplanepb.NodeStatus_NODE_STATUS_CONNECTED {
		return "Connected,Sidecar"
	}
	if *asked++; *asked <= briefItems {
		if info, err := fetch(t, command, "show node", &slimcppb.GetNodeRequest{NodeId: node.GetId()}, client.GetNode); err == nil {
			return fmt.Sprintf("CutOff(%v),Sidecar", max(time.Since(time.Unix(0, info.GetSinceUnixNanos())), 0).Round(time.Second))
		}
	}
	return "CutOff,Sidecar"
}

// departedOf reads the number in the trailer whose bit N says that the Nth node has departed.
// Upstream's entries only say that it is not connected.
func departedOf(nodes []*controlplanepb.NodeEntry, trailer metadata.MD) map[string]bool {
	departed := marked(nodes, trailer, "slimcp-departed-bin")
	for _, node := range nodes {
		departed[node.GetId()] = departed[node.GetId()] && node.GetStatus() != controlplanepb.NodeStatus_NODE_STATUS_CONNECTED
	}
	return departed
}

// marked reads a key of the trailer that has one bit for each node of a list.
func marked(nodes []*controlplanepb.NodeEntry, trailer metadata.MD, key string) map[string]bool {
	bits, marks := new(big.Int).SetBytes([]byte(strings.Join(trailer.Get(key), ""))), map[string]bool{}
	for i, node := range nodes {
		marks[node.GetId()] = bits.Bit(i) == 1
	}
	return marks
}

// nodeEndpoints returns the endpoints of a node's first connection detail. A
// public endpoint that is present but empty stays empty.
func nodeEndpoints(node *controlplanepb.NodeEntry) (endpoint, public string) {
	details := node.GetConnections()
	if len(details) == 0 {
		return absent, absent
	}
	first := details[0]
	if first.ExternalEndpoint == nil {
		return first.GetEndpoint(), absent
	}
	return first.GetEndpoint(), first.GetExternalEndpoint()
}

func nodeStatus(status controlplanepb.NodeStatus) string {
	switch status {
	case controlplanepb.NodeStatus_NODE_STATUS_CONNECTED:
		return "Connected"
	case controlplanepb.NodeStatus_NODE_STATUS_NOT_CONNECTED:
		return "NotConnected"
	default:
		return "Unknown"
	}
}
