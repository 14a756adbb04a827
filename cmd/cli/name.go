package cli

import (
	"context"
	"strconv"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/cmdline"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func nameCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	var prefix, nodeID string
	l := newLister(c, printer)
	list := l.stateCommand("List the names that applications announce", func(command *cobra.Command) error {
		return listNames(l, command, &slimcppb.ListNamesRequest{Prefix: prefix, Group: l.group.name, NodeId: nodeID})
	})
	list.Flags().StringVarP(&prefix, "prefix", "p", "", "only names that begin with this `text`, such as acme/shop/")
	list.Flags().StringVarP(&nodeID, "node", "n", "", "only names that this `node` announces")
	cmdline.CompleteFlag(list, "prefix", completeWith(serviceNames(c)))
	cmdline.CompleteFlag(list, "node", completeWith(nodeNames(c)))
	l.addGroupFlag(list, "only names that a node of this `group` announces")
	l.addSortFlag(list, nameListing())
	l.verbose.define(list, "list all nodes of each name")
	return nounCommand(&cobra.Command{Use: "name", Aliases: []string{"names"}, Short: "Names of applications"}, list)
}

func nameListing() output.Listing {
	return output.Listing{
		DocumentKey: "names", Columns: "NAME GROUPS NODES CHANGED RULE REFUSAL NODE_COUNT",
		WideColumns: "GROUPS REFUSAL NODE_COUNT", SparseColumns: "RULE", ListColumns: "GROUPS NODES", SubjectColumn: "NAME",
	}
}

// fetchNames fetches all pages of the list of names, or only the first page if the request has a limit.
func fetchNames(c *client.Client, command *cobra.Command, request *slimcppb.ListNamesRequest) (names []*slimcppb.NameInfo, err error) {
	err = c.Connect(command, 0, "list names", func(ctx context.Context, api client.API) error {
		for {
			page, err := api.ListNames(ctx, request)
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

func listNames(l *lister, command *cobra.Command, request *slimcppb.ListNamesRequest) error {
	names, err := fetchNames(l.client, command, request)
	if err != nil && (!l.options.Watched || status.Code(err) != codes.NotFound) { // A watched group or node may appear later.
		return err
	}
	list := nameListing()
	list.Heading = output.CountText(len(names), "name")
	for _, name := range names {
		list.Add(name, name.GetName(), l.wordsCell(name.GetGroups(), output.Absent), l.wordsCell(name.GetNodes(), output.Absent),
			output.NanosText(name.GetChangedUnixNanos()), output.OrAbsent(name.GetRule()), output.OrAbsent(name.GetRefusal()),
			strconv.FormatUint(name.GetNodeCount(), 10))
		if name.GetRefusal() != "" && l.printer.Format == output.Table {
			list.Footer = append(list.Footer, name.GetName()+": "+name.GetRefusal())
		}
	}
	return l.print(command, list)
}
