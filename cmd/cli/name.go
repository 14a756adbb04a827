package cli

import (
	"context"
	"encoding/binary"
	"math"
	"strconv"

	"github.com/google/uuid"
	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func (t *commandTree) nameCommand() *cobra.Command {
	var prefix, nodeID string
	list := listCommand("List the names that applications announce", func(command *cobra.Command) error {
		return t.listNames(command, &slimcppb.ListNamesRequest{Prefix: prefix, Group: t.groupFilter, NodeId: nodeID})
	})
	list.Flags().StringVarP(&prefix, "prefix", "p", "", "only names that begin with this `text`, such as acme/shop/")
	list.Flags().StringVarP(&nodeID, "node", "n", "", "only names that this `node` announces")
	completeFlag(list, "prefix", completeWith(t.serviceNames))
	completeFlag(list, "node", completeWith(t.nodeNames))
	t.addGroupFlag(list, "only names that a node of this `group` announces")
	t.addSortFlag(list, nameListing())
	t.addVerboseFlag(list, "list all nodes of each name")
	return nounCommand(&cobra.Command{Use: "name", Aliases: []string{"names"}, Short: "Names of applications"}, list)
}

func nameListing() listing {
	return listing{
		documentKey: "names", columns: "NAME GROUPS NODES CHANGED RULE REFUSAL NODE_COUNT",
		wideColumns: "GROUPS REFUSAL NODE_COUNT", sparseColumns: "RULE", listColumns: "GROUPS NODES", subjectColumn: "NAME",
	}
}

// fetchNames fetches all pages of the list of names, or only the first page if the request has a limit.
func (t *commandTree) fetchNames(command *cobra.Command, request *slimcppb.ListNamesRequest) (names []*slimcppb.NameInfo, err error) {
	err = t.connect(command, 0, "list names", func(ctx context.Context, c client) error {
		for {
			page, err := c.ListNames(ctx, request)
			if err != nil {
				return err
			}
			names, request.After = append(names, page.GetNames()...), page.GetNext()
			if request.After == nil || request.GetLimit() > 0 {
				return nil
			}
		}
	})
	return names, err
}

func (t *commandTree) listNames(command *cobra.Command, request *slimcppb.ListNamesRequest) error {
	names, err := t.fetchNames(command, request)
	if err != nil && (!t.watch || status.Code(err) != codes.NotFound) { // A watched group or node may appear later.
		return err
	}
	list := nameListing()
	list.heading = countText(len(names), "name")
	for _, name := range names {
		list.add(name, name.GetName(), t.wordsCell(name.GetGroups(), absent), t.wordsCell(name.GetNodes(), absent),
			nanosText(name.GetChangedUnixNanos()), orAbsent(name.GetRule()), orAbsent(name.GetRefusal()), strconv.FormatUint(name.GetNodeCount(), 10))
		if name.GetRefusal() != "" && t.format == formatTable {
			list.footer = append(list.footer, name.GetName()+": "+name.GetRefusal())
		}
	}
	return t.print(command, list)
}

// nameText writes a name as c0/c1/c2/ID. ID is a UUID, or NULL_COMPONENT for a
// name that means no particular instance. A name that is missing altogether
// becomes the placeholder.
func nameText(name *dataplanepb.Name, placeholder string) string {
	if name == nil {
		return placeholder
	}
	words := name.GetStrName()
	return words.GetStrComponent_0() + "/" + words.GetStrComponent_1() + "/" + words.GetStrComponent_2() +
		"/" + instanceText(name.GetName().GetNameId())
}

func instanceText(id *dataplanepb.NameId) string {
	if id == nil || id.GetId_0() == math.MaxUint64 && id.GetId_1() == math.MaxUint64 {
		return "NULL_COMPONENT"
	}
	var bytes uuid.UUID
	binary.BigEndian.PutUint64(bytes[:8], id.GetId_0())
	binary.BigEndian.PutUint64(bytes[8:], id.GetId_1())
	return bytes.String()
}
