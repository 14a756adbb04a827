package cli

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	"github.com/slim-cp/slim-cp/northbound/fleetdoc"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func auditCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	l := newLister(c, printer)
	list := l.stateCommand("List the last thousand changes, the oldest first", func(command *cobra.Command) error {
		return listChanges(l, command)
	})
	l.addSortFlag(list, changeListing())
	return nounCommand(&cobra.Command{Use: "audit", Short: "Who changed what"}, list)
}

func changeListing() output.Listing {
	return output.Listing{
		DocumentKey: "changes", Columns: "TIME WHO PROOF FROM CHANGE RESULT INDEX REQUEST_ID", WideColumns: "PROOF FROM INDEX REQUEST_ID",
	}
}

func listChanges(l *lister, command *cobra.Command) error {
	answer, err := l.client.Fetch(command, "list changes", &slimcppb.ListChangesRequest{}, client.API.ListChanges)
	if err != nil {
		return err
	}
	list := changeListing()
	list.Heading = output.CountText(len(answer.GetChanges()), "change")
	for _, change := range answer.GetChanges() {
		from := change.GetCaller()
		who, subject, keys := output.OrAbsent(from.GetIdentity()), from.GetSubject(), []string(nil)
		if name := replicaLabel(l.printer, who); from.GetProof() == "replica" {
			who, subject = name, strings.ReplaceAll(subject, who, name)
		}
		if from.GetAction() == fleetdoc.AuditAction {
			subject, keys = fleetdoc.CutSummary(subject)
		}
		added := list.Add(change, output.NanosText(change.GetTimeUnixNanos()), who,
			output.OrAbsent(from.GetProof()), output.OrAbsent(from.GetAddress()),
			strings.TrimSpace(from.GetAction()+" "+subject), cmp.Or(change.GetErrorName(), "done"),
			strconv.FormatUint(change.GetIndex(), 10), output.OrAbsent(change.GetRequestId()))
		added.Name = change.GetRequestId()
		for _, key := range keys {
			added.Rows = append(added.Rows, []string{"", "", "", "", "  " + key, "", "", ""})
		}
	}
	return l.print(command, list)
}
