package cli

import (
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/metadata"

	"github.com/slim-cp/slim-cp/northbound/diagnose"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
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

// fetchNodes returns all nodes, and the gRPC trailer, which has further facts about them.
func (t *commandTree) fetchNodes(command *cobra.Command, action string) ([]*controlplanepb.NodeEntry, metadata.MD, error) {
	return fetchAll(t, command, action, &controlplanepb.NodeListRequest{}, client.ListNodes)
}

func (t *commandTree) listNodes(command *cobra.Command) error {
	fetched, err := t.fetchNodeList(command)
	if err != nil {
		return err
	}
	nodes, trailer := fetched.nodes, fetched.trailer
	for _, id := range filterSlice(trailer.Get(duplicateKey), t.inGroup) {
		warn(command, "two processes use the id "+printable(id)+`; "slim-cp status" shows their addresses`)
	}
	list, connected, stateOf := t.nodeListing(), 0, t.nodeStateFormatter(command, trailer)
	mtls, hasSidecar := trailerBitmap(trailer, "slimcp-mtls-bin"), trailerBitmap(trailer, "slimcp-held-bin")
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
			if at := slices.IndexFunc(details, func(d *controllerpb.ConnectionDetails) bool { return d.GetExternalEndpoint() != "" }); at >= 0 && t.vocabulary.isSlimCP {
				first = details[at]
			}
			endpoint, public = first.GetEndpoint(), optionalText(first.ExternalEndpoint)
			tls, auth = strconv.FormatBool(first.GetTlsRequired()), enumText(first.GetAuthMethod())
			if mtls.Bit(i) == 1 && t.vocabulary.isSlimCP {
				auth = mtlsAuthText(first)
			}
		}
		cells := []string{node.GetId(), t.orAbsent(node.GetDomain()), stateOf(i, node), t.orAbsent(endpoint), t.orAbsent(public), tls, auth}
		if t.vocabulary.isSlimCP {
			cells = append(cells, t.orAbsent(diagnose.SidecarVersion(hasSidecar.Bit(i) == 1, fetched.sidecars[node.GetId()])))
		}
		list.add(node, cells...)
	}
	list.heading = countText(len(list.items), "node") + " registered"
	if t.vocabulary.isSlimCP && connected < len(list.items) {
		list.heading += fmt.Sprintf(", %d connected", connected)
	}
	return t.print(command, list)
}

// mtlsAuthText returns the AUTH cell of a node whose sidecar secures its links with mTLS. If no other
// group dials the listener, mTLS protects only the links that the node dials.
func mtlsAuthText(listener *controllerpb.ConnectionDetails) string {
	text := "MTLS"
	if listener.GetExternalEndpoint() == "" {
		text += " (dials only)"
	}
	if method := listener.GetAuthMethod(); method != controllerpb.AuthMethod_AUTH_METHOD_NONE {
		text += ", " + enumText(method)
	}
	return text
}

// trailerBitmap returns the bitmap under a key of the trailer. Bit N applies to the Nth node of the list.
func trailerBitmap(trailer metadata.MD, key string) *big.Int {
	return new(big.Int).SetBytes([]byte(strings.Join(trailer.Get(key), "")))
}

// nodeStateFormatter returns a function that formats the state of the Nth node of a list. slim-cp uses the same
// states as its events and its console. Upstream's entries only show whether a node is connected, so
// the details come from bitmaps in the trailer.
func (t *commandTree) nodeStateFormatter(command *cobra.Command, trailer metadata.MD) func(int, *controlplanepb.NodeEntry) string {
	bits := func(key string) *big.Int { return trailerBitmap(trailer, key) }
	departed, drained, hasSidecar := bits("slimcp-departed-bin"), bits("slimcp-drained-bin"), bits("slimcp-held-bin")
	silent, down, asked := bits("slimcp-silent-bin"), bits("slimcp-down-bin"), 0
	return func(n int, node *controlplanepb.NodeEntry) string {
		upstream, state := "Unknown", "UNKNOWN"
		switch node.GetStatus() {
		case controlplanepb.NodeStatus_NODE_STATUS_CONNECTED:
			upstream, state = "Connected", "CONNECTED"
		case controlplanepb.NodeStatus_NODE_STATUS_NOT_CONNECTED:
			upstream, state = "NotConnected", "DISCONNECTED"
		}
		if !t.vocabulary.isSlimCP {
			return upstream
		}
		var qualifiers []string
		switch connected := state == "CONNECTED"; {
		case hasSidecar.Bit(n) == 1 && connected:
			qualifiers = []string{"sidecar"}
		case down.Bit(n) == 1:
			qualifiers = []string{"down"}
		case hasSidecar.Bit(n) == 1:
			asked++
			qualifiers = []string{t.cutOffText(command, node.GetId(), asked <= briefItems)}
		case departed.Bit(n) == 1 && !connected:
			state = "DEPARTED"
		}
		if silent.Bit(n) == 1 {
			state = "SILENT"
		}
		if drained.Bit(n) == 1 {
			qualifiers = append(qualifiers, "drained")
		}
		if qualifiers == nil {
			return state
		}
		return state + " (" + strings.Join(qualifiers, ", ") + ")"
	}
}

// cutOffText returns the qualifier "cut off" for a disconnected node whose sidecar keeps its links. If
// ask is true, it also shows since when. That costs an extra call, so the caller sets ask only for the
// first few such nodes.
func (t *commandTree) cutOffText(command *cobra.Command, id string, ask bool) string {
	if ask {
		if info, err := fetch(t, command, "show node", &slimcppb.GetNodeRequest{NodeId: id}, client.GetNode); err == nil {
			return "cut off since " + nanosText(info.GetSinceUnixNanos())
		}
	}
	return "cut off"
}
