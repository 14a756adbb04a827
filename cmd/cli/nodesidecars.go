package cli

import (
	"context"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// nodeList has all nodes and their sidecars, as one replica reports them.
type nodeList struct {
	nodes    []*controlplanepb.NodeEntry
	trailer  metadata.MD
	sidecars map[string]*slimcppb.SidecarReport // by the node's id
}

// fetchNodeList fetches the nodes, and their sidecars only if that column is needed.
func (t *commandTree) fetchNodeList(command *cobra.Command) (list nodeList, err error) {
	err = t.connect(command, 0, "list nodes", func(ctx context.Context, c client) (err error) {
		list = nodeList{sidecars: map[string]*slimcppb.SidecarReport{}}
		list.nodes, err = receiveAll(c.ListNodes(ctx, &controlplanepb.NodeListRequest{}, grpc.Trailer(&list.trailer)))
		if err != nil || !t.vocabulary.isSlimCP || t.format != formatWide && t.sortBy == "" {
			return err
		}
		entries, err := receiveAll(c.ListSidecars(ctx, &slimcppb.ListSidecarsRequest{}))
		for _, entry := range entries {
			list.sidecars[entry.GetNodeId()] = entry.GetSidecar()
		}
		return err
	})
	return list, err
}
