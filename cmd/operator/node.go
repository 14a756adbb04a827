package operator

import (
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/metadata"

	"github.com/slim-cp/slim-cp/internal/diagnose"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// duplicateKey is in the trailer of a list of nodes with each id that two processes use.
const duplicateKey = "slimcp-duplicate-bin"

func (t *tree) nodeCommand() *cobra.Command {
	list := listCommand("List the nodes", t.listNodes)
	t.addGroupFlag(list, "only the nodes of this `group`")
	t.addSortFlag(list, t.nodeListing())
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

func (t *tree) nodeListing() listing {
	list := listing{
		key: "nodes", columns: "NODE_ID " + t.vocabulary.membership.heading + " STATUS ENDPOINT PUBLIC_ENDPOINT TLS AUTH",
		wide: "GROUP ENDPOINT TLS AUTH", upstreamWide: "TLS AUTH", subject: "NODE_ID",
	}
	if t.vocabulary.ownTables {
		list.columns, list.wide = list.columns+" SIDECAR", list.wide+" SIDECAR"
	}
	return list
}

// fetchNodes returns all nodes, and the trailer, which says more of them.
func (t *tree) fetchNodes(command *cobra.Command, action string) ([]*controlplanepb.NodeEntry, metadata.MD, error) {
	return fetchAll(t, command, action, &controlplanepb.NodeListRequest{}, client.ListNodes)
}

func (t *tree) listNodes(command *cobra.Command) error {
	fetched, err := t.fetchNodeList(command)
	if err != nil {
		return err
	}
	nodes, trailer := fetched.nodes, fetched.trailer
	for _, id := range keep(trailer.Get(duplicateKey), t.inGroup) {
		warn(command, "two processes use the id "+printable(id)+`; "slim-cp status" shows their addresses`)
	}
	list, connected, stateOf := t.nodeListing(), 0, t.nodeStates(command, trailer)
	mtls, held := marksIn(trailer, "slimcp-mtls-bin"), marksIn(trailer, "slimcp-held-bin")
	for i, node := range nodes {
		if !t.inGroup(node.GetId()) {
			continue
		}
		if node.GetStatus() == controlplanepb.NodeStatus_NODE_STATUS_CONNECTED {
			connected++
		}
		endpoint, public, tls, auth := absent, absent, absent, absent
		if details := node.GetConnections(); len(details) > 0 {
			first := details[0]
			if at := slices.IndexFunc(details, func(d *controllerpb.ConnectionDetails) bool { return d.GetExternalEndpoint() != "" }); at >= 0 && t.vocabulary.ownTables {
				first = details[at]
			}
			endpoint, public = first.GetEndpoint(), optional(first.ExternalEndpoint)
			tls, auth = strconv.FormatBool(first.GetTlsRequired()), enumText(first.GetAuthMethod())
			if mtls.Bit(i) == 1 && t.vocabulary.ownTables {
				auth = withMTLS(first)
			}
		}
		cells := []string{node.GetId(), t.orAbsent(node.GetDomain()), stateOf(i, node), t.orAbsent(endpoint), t.orAbsent(public), tls, auth}
		if t.vocabulary.ownTables {
			cells = append(cells, t.orAbsent(diagnose.SidecarVersion(held.Bit(i) == 1, fetched.sidecars[node.GetId()])))
		}
		list.add(node, cells...)
	}
	list.heading = counted(len(list.items), "node") + " registered"
	if t.vocabulary.ownTables && connected < len(list.items) {
		list.heading += fmt.Sprintf(", %d connected", connected)
	}
	return t.print(command, list)
}

// withMTLS is the column AUTH of a node whose links have mTLS by its sidecar. If no other group dials the
// listener, mTLS does not protect that.
func withMTLS(listener *controllerpb.ConnectionDetails) string {
	text := "MTLS"
	if listener.GetExternalEndpoint() == "" {
		text += " (dials only)"
	}
	if method := listener.GetAuthMethod(); method != controllerpb.AuthMethod_AUTH_METHOD_NONE {
		text += ", " + enumText(method)
	}
	return text
}

// marksIn returns a number of the trailer, whose bit N says something of the Nth node.
func marksIn(trailer metadata.MD, key string) *big.Int {
	return new(big.Int).SetBytes([]byte(strings.Join(trailer.Get(key), "")))
}

// nodeStates returns what names the state of the Nth node of a list. slim-cp has the words of its
// events and its console. Upstream's entries only say that a node is not connected, so the trailer
// has numbers whose bit N says more.
func (t *tree) nodeStates(command *cobra.Command, trailer metadata.MD) func(int, *controlplanepb.NodeEntry) string {
	bits := func(key string) *big.Int { return marksIn(trailer, key) }
	departed, drained, held := bits("slimcp-departed-bin"), bits("slimcp-drained-bin"), bits("slimcp-held-bin")
	silent, asked := bits("slimcp-silent-bin"), 0
	return func(n int, node *controlplanepb.NodeEntry) string {
		upstream, state := "Unknown", "UNKNOWN"
		switch node.GetStatus() {
		case controlplanepb.NodeStatus_NODE_STATUS_CONNECTED:
			upstream, state = "Connected", "CONNECTED"
		case controlplanepb.NodeStatus_NODE_STATUS_NOT_CONNECTED:
			upstream, state = "NotConnected", "DISCONNECTED"
		}
		if !t.vocabulary.ownTables {
			return upstream
		}
		var marks []string
		switch connected := state == "CONNECTED"; {
		case held.Bit(n) == 1 && connected:
			marks = []string{"sidecar"}
		case held.Bit(n) == 1:
			asked++
			marks = []string{t.cutOffText(command, node.GetId(), asked <= briefItems)}
		case departed.Bit(n) == 1 && !connected:
			state = "DEPARTED"
		}
		if silent.Bit(n) == 1 {
			state = "SILENT"
		}
		if drained.Bit(n) == 1 {
			marks = append(marks, "drained")
		}
		if marks == nil {
			return state
		}
		return state + " (" + strings.Join(marks, ", ") + ")"
	}
}

// cutOffText marks a node whose sidecar keeps its links. The list does not say since when, so the
// first few of those are asked for.
func (t *tree) cutOffText(command *cobra.Command, id string, ask bool) string {
	if ask {
		if info, err := fetch(t, command, "show node", &slimcppb.GetNodeRequest{NodeId: id}, client.GetNode); err == nil {
			return "cut off since " + nanosText(info.GetSinceUnixNanos())
		}
	}
	return "cut off"
}
